// Lets a test stop the page's timers. The page redraws only in a timer, or when the URL changes.

/** Runs in the page, before its scripts. */
export function installTimers() {
  const native = window.setTimeout.bind(window);
  const nativeClear = window.clearTimeout.bind(window);
  /** The callbacks that became due during the pause, by the ID of their timer. */
  const held = new Map();
  let longestMs = Infinity;
  window.setTimeout = (callback, ms = 0) => {
    const id = native(() => (ms > longestMs ? held.set(id, callback) : callback()), ms);
    return id;
  };
  window.clearTimeout = (id) => {
    held.delete(id);
    nativeClear(id);
  };
  window.testTimers = {
    native,
    /** From now on, a timeout of more than `ms` does not fire. */
    hold(ms = -1) {
      longestMs = ms;
    },
    release() {
      longestMs = Infinity;
      for (const [id, callback] of held) {
        held.delete(id);
        callback();
      }
    },
  };
}
