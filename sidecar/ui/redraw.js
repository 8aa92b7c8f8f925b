// Batches redraws, so that a burst of events costs one redraw and input stays responsive.

const MIN_PAUSE_MS = 50;
const MAX_PAUSE_MS = 250;
/** So many requests during one pause are a burst. A redraw waits a while for it to end. */
const BURST = 30;
const MAX_BURST_MS = 1500;

let draw = () => {};
let isScheduled = false;
let earliest = 0;
let requests = 0;

/** @param {() => void} callback */
export function onRedraw(callback) {
  draw = callback;
}

/** Schedules a redraw. The longer the last one took, the longer the pause before the next. */
export function redraw() {
  requests += 1;
  if (isScheduled) return;
  isScheduled = true;
  const latest = performance.now() + MAX_BURST_MS;
  const run = () => {
    const isBurst = requests >= BURST && performance.now() < latest;
    requests = 0;
    if (isBurst) return void setTimeout(run, MIN_PAUSE_MS);
    isScheduled = false;
    const start = performance.now();
    draw();
    const end = performance.now();
    earliest = end + Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, 3 * (end - start)));
  };
  setTimeout(run, Math.max(0, earliest - performance.now()));
}
