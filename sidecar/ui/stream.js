// Reads server-sent events. EventSource hides keep-alives, so it cannot detect a silent stream.

import { ApiError, request, sleep } from "./api.js";

/** The agent sends a keep-alive every 15 seconds. */
const SILENCE_MS = 20_000;
/** How long to parse events before the browser may handle input again. */
const SLICE_MS = 15;

/** Lock and shard events are only sent by name, so every type has to be listed. */
const TYPES = [
  "member-suspect,member-unreachable,member-reachable,member-degraded",
  "member-up,member-dead,member-left,member-updated,app-up,app-down,app-health",
  "coordinator-changed,quorum-lost,quorum-regained,self-removed,self-readmitted",
  "lock-held,lock-free,shard-owned,shard-free",
].join(",");

/** @typedef {{ id: string, event: string, data: string }} Message */

/**
 * Reads events until `onMessage` returns false. Throws if the stream ends or falls silent.
 * @param {string} since
 * @param {AbortSignal} signal
 * @param {(message: Message) => boolean} onMessage
 * @param {() => void} [onOpen]
 */
export async function readEvents(since, signal, onMessage, onOpen) {
  const stop = new AbortController();
  let lastData = Date.now();
  const watchdog = setInterval(() => {
    if (Date.now() - lastData < SILENCE_MS) return;
    stop.abort(new ApiError("silent", "The event stream is silent."));
  }, 1000);
  try {
    const path = `events?since=${encodeURIComponent(since)}&types=${TYPES}`;
    const { body } = await request(path, AbortSignal.any([signal, stop.signal]));
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    onOpen?.();
    let rest = "";
    let sliceStart = performance.now();
    for (;;) {
      const chunk = await reader?.read();
      if (!chunk || chunk.done) throw new ApiError("closed", "The agent closed the connection.");
      lastData = Date.now();
      const blocks = (rest + chunk.value).split("\n\n");
      rest = blocks.pop() ?? "";
      for (const block of blocks) {
        signal.throwIfAborted();
        if (!onMessage(parseMessage(block))) return;
        if (performance.now() - sliceStart > SLICE_MS && !document.hidden) {
          await sleep(0);
          sliceStart = performance.now();
        }
      }
    }
  } finally {
    clearInterval(watchdog);
    stop.abort();
  }
}

/** @param {string} block */
function parseMessage(block) {
  const message = { id: "", event: "", data: "" };
  for (const line of block.split("\n")) {
    const colon = line.indexOf(":");
    const field = line.slice(0, colon);
    if (field === "id" || field === "event" || field === "data") {
      message[field] = line.slice(colon + 1).trimStart();
    }
  }
  return message;
}
