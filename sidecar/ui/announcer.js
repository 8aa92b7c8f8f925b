// Reports changes of the cluster's health to screen readers, once they have settled.

const SETTLE_MS = 2000;

let latest = "";
let timer = 0;

/**
 * @param {Element} region A polite live region.
 * @param {string} summary
 */
export function announce(region, summary) {
  if (summary === latest) return;
  const isFirst = latest === "";
  latest = summary;
  clearTimeout(timer);
  region.textContent = "";
  if (isFirst) return;
  timer = window.setTimeout(() => {
    region.textContent = summary;
  }, SETTLE_MS);
}
