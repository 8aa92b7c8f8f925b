// Prints the results of `node --test` in the format that tests/run counts.

export default async function* report(events) {
  let [passed, failed] = [0, 0];
  for await (const { type, data } of events) {
    if (type === "test:stdout" || type === "test:stderr") yield data.message;
    if (type !== "test:pass" && type !== "test:fail") continue;
    const name = `js::${data.name}`;
    const { duration_ms, error } = data.details;
    if (data.skip) continue;
    if (error) {
      failed++;
      yield `FAILED ${name}\n${error.cause?.stack ?? error.message}\n`;
    } else {
      passed++;
      yield `PASSED ${name} (${(duration_ms / 1000).toFixed(1)} s)\n`;
    }
  }
  yield `${passed} passed, ${failed} failed in ${process.uptime().toFixed(0)}s\n`;
}
