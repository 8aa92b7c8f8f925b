import { VersionMismatch, isProblem } from "../errors.js";

/** The minor number of the oldest release that this package supports. */
const OLDEST_MINOR = 7;

/** Whether an agent that is too old may be the cause. */
export function suggestsOldAgent(error: Error): boolean {
  return error instanceof VersionMismatch || isProblem(error, "invalid-request");
}

/** The error for an agent with this version, if that is too old. */
export function oldAgentError(socket: string, version: string): Error | undefined {
  const [major, minor = OLDEST_MINOR] = version.split(".").map(Number);
  const isTooOld = major === 0 && minor < OLDEST_MINOR;
  if (!isTooOld) return undefined;
  const need = `this library needs 0.${OLDEST_MINOR} or later: upgrade the agent`;
  return new VersionMismatch(`the agent at ${socket} runs version ${version}, but ${need}`);
}
