import type * as api from "../api.js";
import { type Bytes, checkBody, checkMilliseconds, query, route } from "../arguments.js";
import {
  Broken,
  NotDone,
  OutcomeUnknown,
  Silent,
  SystemFailed,
  UsageError,
  markNotDone,
} from "../errors.js";
import { bytesOf, parse } from "../json.js";
import { Queue } from "../queue.js";
import { type Agent, JSON_LINES } from "../transport/agent.js";
import type { Request } from "../transport/exchange.js";
import { utf8 } from "../transport/response.js";
import { Deferred, TIMEOUT_MS, limit } from "../waiting.js";

/** How long after a call's deadline the agent may still report the outcome. */
const GRACE_MS = 2000;

export interface CallOptions {
  /** The call never starts after this time. The default is 10 s. */
  deadlineMs?: number | undefined;
  /** Calls only this instance of the member. */
  instance?: bigint | undefined;
  /** An idempotency key, with which a repeated call is executed only once. Needs `instance`. */
  key?: string | undefined;
  /** If a consumer dies, the call goes to the next one, so it may be executed more than once. */
  redeliver?: boolean | undefined;
  /** Selects the shard for the target `@shard.GROUP`. */
  shardKey?: string | undefined;
  /** Cancels the call wherever it has not started. Once it is sent, its outcome is unknown. */
  signal?: AbortSignal | undefined;
}

/** The outcome of a call on one member. */
export interface Called extends Omit<api.Called, "answer" | "answer_base64"> {
  /** Empty unless the outcome is `answered`. */
  answer: Buffer;
}

export async function callOne(
  agent: Agent,
  target: string,
  topic: string,
  body: Bytes,
  options: CallOptions,
): Promise<Called> {
  if (/^@all($|\.)/.test(target)) {
    throw new UsageError(`the target ${target} may have several outcomes: use \`callAll\``);
  }
  const { signal } = options;
  if (!agent.clock.isCalibrated) options = await calibrate(agent, options);
  const request = requestFor(agent, target, topic, body, options);
  // The agent then responds only when the outcome is known, which saves a wakeup.
  request.headers = "muster-buffer: true\r\n";
  const ifSent = (error: Error) => unreported(target, topic, error, signal);
  const sent = agent.send(request, { signal }, timeoutOf(options), ifSent);
  const response = await sent.catch((error: unknown) => {
    throw markNotDone(error, options.key);
  });
  let called: Called | undefined;
  try {
    agent.checkType(response.head, JSON_LINES);
    for (const line of response.body.split("\n")) {
      if (line !== "") called ??= outcomeOf(parse(utf8(line)));
    }
  } catch (error) {
    throw ifSent(error as Error);
  }
  if (!called) throw new OutcomeUnknown(topic, target, "agent-gone");
  if (called.outcome === "answered" || called.outcome === "told") return called;
  const Failure = called.outcome === "not-done" ? NotDone : OutcomeUnknown;
  throw new Failure(topic, called.member, called.reason ?? called.outcome);
}

export async function callAll(
  agent: Agent,
  target: string,
  topic: string,
  body: Bytes,
  options: CallOptions,
): Promise<AsyncIterableIterator<Called>> {
  const { signal } = options;
  if (!agent.clock.isCalibrated) options = await calibrate(agent, options);
  signal?.throwIfAborted();
  const [queue, accepted, ms] = [new Queue<Called>(), new Deferred(), timeoutOf(options)];
  let isAccepted = false;
  const end = (error?: Error) => {
    const isSent = isAccepted || exchange.mayHaveArrived;
    if (error !== undefined && isSent) error = unreported(target, topic, error, signal);
    cancel();
    exchange.close();
    queue.end(error);
    if (error !== undefined) accepted.reject(markNotDone(error, options.key));
  };
  const exchange = agent.lines(requestFor(agent, target, topic, body, options), {
    onOpen: () => {
      isAccepted = true;
      accepted.resolve();
    },
    onLine: (text) => {
      const line = parse(text);
      const called = outcomeOf(line);
      if (called) queue.push(called);
      else if ("asked" in line) end();
    },
    onEnd: (error) => end(error ?? new Broken("the agent has stopped: start it again")),
  });
  const cancel = limit(ms, signal, () => end(new Silent(agent.socket, ms)), end);
  await accepted.promise;
  const outcomes: AsyncIterableIterator<Called> = {
    next: () => queue.next(),
    return() {
      queue.discard();
      end();
      return Promise.resolve({ done: true, value: undefined });
    },
    [Symbol.asyncIterator]: () => outcomes,
  };
  return outcomes;
}

/** Returns the options with what is left of the deadline. */
async function calibrate(agent: Agent, options: CallOptions): Promise<CallOptions> {
  const [deadlineMs, started] = [deadlineOf(options), agent.clock.read().uptime.min];
  await agent.calibrate({ signal: options.signal, timeoutMs: deadlineMs });
  const leftMs = deadlineMs - (agent.clock.read().uptime.max - started) * 1000;
  if (leftMs < 1) throw new Silent(agent.socket, deadlineMs);
  return { ...options, deadlineMs: leftMs };
}

function requestFor(
  agent: Agent,
  target: string,
  topic: string,
  body: Bytes,
  options: CallOptions,
): Request {
  const { instance, key, redeliver, shardKey } = options;
  const time = agent.clock.read();
  const deadline = `${Math.floor(deadlineOf(options))}ms`;
  // With `asked`, an agent that is suspended before it reads the request does not start it late.
  const parameters = { deadline, asked: time.min, instance, key, redeliver, shard_key: shardKey };
  const path = route`/v1/calls/${target}/${topic}` + query(parameters);
  return { method: "POST", path, body: checkBody(body), time, retryMs: deadlineOf(options) };
}

function deadlineOf({ deadlineMs = TIMEOUT_MS }: CallOptions): number {
  return checkMilliseconds("deadlineMs", deadlineMs, 1);
}

function timeoutOf(options: CallOptions): number {
  return deadlineOf(options) + GRACE_MS;
}

function outcomeOf(line: Partial<api.Called>): Called | undefined {
  if (line.outcome === undefined) return undefined;
  return Object.assign(line, { answer: bytesOf(line.answer, line.answer_base64) }) as Called;
}

/** The error for a call that was sent, and whose outcome the local agent did not report. */
function unreported(target: string, topic: string, error: Error, signal?: AbortSignal): Error {
  // The agent's clock is reported only for a call that had expired on arrival.
  if (error instanceof SystemFailed) return error;
  const reason = error instanceof Silent ? "agent-silent" : "agent-gone";
  return new OutcomeUnknown(topic, target, signal?.aborted ? "cancelled" : reason, error);
}
