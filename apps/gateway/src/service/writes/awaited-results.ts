import { COMMANDS_MAX, SMALL_RECORD_BYTES_MAX, TidelineError, NO_OFFSET, asOffset, isTidelineError } from '#kernel';
import { readPointOf, type CommandLog, type Target } from '#command-log';
import {
  RESULT_BYTES_MAX,
  blocksOf,
  hasLongResult,
  isReadCommand,
  type ApplyResult,
  type Entry,
  type KeyCommand,
} from '#maps';
import type { ViewQuery } from '#views';
import { decodeOp, resultBytes, type RecordInput } from '#wire';
import { answeredOf } from '../records/commands.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';

/** Bytes of results that a view keeps for one gateway until it fetches them. */
const RESULTS_BYTES_MAX = 64 * 1024 * 1024;
/** Further commands can always be appended together with those whose results are estimated below this. */
export const RESULTS_BYTES_TOGETHER = RESULTS_BYTES_MAX - RESULT_BYTES_MAX;
/** A view keeps this multiple of RESULTS_BYTES_MAX for a while (libs/maps result-ring.ts), so an estimate may be that much too low. */
const VIEW_RESERVE = 4;
/** Commands whose result is bounded by the entry of their one key. The result of any other command is not estimated. */
const ON_ONE_KEY = /^([lrs]pop|zpop(min|max)|get(del|ex|set)?|set)$/;

export interface AwaitedResultsParts {
  readonly log: CommandLog;
  readonly views: ViewQuery;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

export interface RecordsOfPartition extends Target {
  readonly records: readonly RecordInput[];
}

interface WaitingWrite {
  readonly bytes: number;
  readonly begin: () => void;
}

/** The bytes reserved for results in flight in one partition, and the writes that wait for room, in FIFO order. */
interface Queue {
  bytes: number;
  readonly waiting: WaitingWrite[];
}

const NOTHING = (): void => undefined;

/**
 * Admission control for commands with long results. Data that a command removes from an entry exists only in its result, and a view keeps
 * results for a limited time and size. So such a command is appended only when its result fits, and rejected if it never can.
 */
export class AwaitedResults {
  private readonly queues = new Map<string, Queue>();

  constructor(private readonly parts: AwaitedResultsParts) {}

  /**
   * Runs `write`, which appends the records and fetches their results, once the results fit. `bytesMax` limits the results of one
   * partition.
   * @throws (rejects) TidelineError `request-too-large` · `overloaded`: nothing was appended
   */
  async withRoom<Answer>(
    parts: readonly RecordsOfPartition[],
    write: () => Promise<Answer>,
    bytesMax = RESULTS_BYTES_MAX,
  ): Promise<Answer> {
    const leave: (() => void)[] = [];
    try {
      for (const part of parts) leave.push(await this.admit(part, part.records, bytesMax));
      return await write();
    } finally {
      for (const end of leave) end();
    }
  }

  /** Fetches the results of a range of offsets. A range too large for one answer of a remote host is fetched in halves. */
  async results(
    range: Omit<Parameters<ViewQuery['results']>[0], 'timeoutMs'>,
    remainingMs: () => number,
  ): Promise<readonly ApplyResult[]> {
    const { firstOffset, lastOffset } = range;
    try {
      return (await this.parts.views.results({ ...range, timeoutMs: remainingMs() })).results;
    } catch (error) {
      if (!isTidelineError(error, 'request-too-large') || firstOffset === lastOffset) throw error;
      const middle = Math.floor((firstOffset + lastOffset) / 2);
      return [
        ...(await this.results({ ...range, lastOffset: asOffset(middle) }, remainingMs)),
        ...(await this.results({ ...range, firstOffset: asOffset(middle + 1) }, remainingMs)),
      ];
    }
  }

  private async admit(target: Target, records: readonly RecordInput[], bytesMax: number): Promise<() => void> {
    const long = records.filter(({ op }) => op !== undefined && hasLongResult(op));
    if (long.length === 0) return NOTHING;
    let bytes = 0;
    // A lower limit is that of one message, for which there is no reserve.
    const reserve = bytesMax < RESULTS_BYTES_MAX ? 1 : VIEW_RESERVE;
    for (const record of long) bytes += this.resultBytesOf(target, record, reserve);
    if (bytes > bytesMax && long.length > 1) await this.checkLength(target, records, bytesMax);
    const id = `${target.topic}/${target.partition}`;
    let queue = this.queues.get(id);
    if (queue === undefined) this.queues.set(id, (queue = { bytes: 0, waiting: [] }));
    await this.enter(queue, bytes);
    return () => this.leave(id, queue, bytes);
  }

  /**
   * Estimates the length of a result. A value of unknown length, such as one in another process, counts as the largest record divided by
   * `reserve`. Data added to the entry meanwhile is in flight, so the gateway's request limits bound it.
   */
  resultBytesOf({ topic, partition }: Target, { key, op }: RecordInput, reserve = VIEW_RESERVE): number {
    const unknown = Math.max(SMALL_RECORD_BYTES_MAX, this.parts.limits.recordBytesMax / reserve);
    const { name, args } = decodeOp(op!);
    if (!key || !ON_ONE_KEY.test(name)) return unknown;
    const asked = { view: topic, partition, key: Buffer.from(key), at: { offset: NO_OFFSET, time: null } };
    const found = this.parts.views.getNow?.(asked) ?? null;
    if (found === null) return unknown;
    const isOneElement = name.includes('pop') && args.length === (name === 'spop' ? 1 : 0);
    return found.entry === null ? 0 : Math.min(lengthOfValue(found.entry), isOneElement ? unknown : RESULT_BYTES_MAX);
  }

  private enter(queue: Queue, bytes: number): Promise<void> | void {
    if (queue.waiting.length === 0 && hasRoom(queue, bytes)) {
      queue.bytes += bytes;
      return;
    }
    const { limits, time } = this.parts;
    return new Promise((resolve, reject) => {
      const waiting: WaitingWrite = {
        bytes,
        begin: () => {
          cancel();
          queue.bytes += bytes;
          resolve();
        },
      };
      const cancel = time.scheduler.after(limits.writeTimeoutMs, () => {
        queue.waiting.splice(queue.waiting.indexOf(waiting), 1);
        reject(
          new TidelineError('overloaded', `the commands that wait for long results fill ${RESULTS_BYTES_MAX} bytes`),
        );
      });
      queue.waiting.push(waiting);
    });
  }

  private leave(id: string, queue: Queue, bytes: number): void {
    queue.bytes -= bytes;
    while (queue.waiting.length > 0 && hasRoom(queue, queue.waiting[0].bytes)) queue.waiting.shift()!.begin();
    if (queue.bytes === 0 && this.queues.get(id) === queue) this.queues.delete(id);
  }

  /** Estimates the results' length from the current state. Read commands are executed; write commands count as their whole entries. */
  private async checkLength({ topic, partition }: Target, records: readonly RecordInput[], max: number): Promise<void> {
    const { log, views, limits } = this.parts;
    const timeoutMs = limits.readTimeoutMs;
    const place = { view: topic, partition, at: readPointOf(await log.barrier({ topic, partition }, { timeoutMs })) };
    let bytes = 0;
    const add = (more: number): void => {
      bytes += more;
      if (bytes <= max) return;
      const message = `commands in one step answer with at most ${max} bytes together`;
      throw new TidelineError('request-too-large', message, { details: { limit: max } });
    };
    const taken = new Set<string>();
    const readCommandsToRun: KeyCommand[] = [];
    for (const { key, value, op } of records) {
      if (!key) continue;
      const entryKey = Buffer.from(key);
      const { name, args } = op === undefined ? { name: '', args: [] } : decodeOp(op);
      if (isReadCommand(name)) readCommandsToRun.push({ key: entryKey, name, args });
      else {
        add((value?.length ?? 0) + (op?.length ?? 0));
        if (op !== undefined && hasLongResult(op)) taken.add(entryKey.toString('latin1'));
      }
    }
    for (const name of taken) {
      const asked = { ...place, key: Buffer.from(name, 'latin1') };
      const { entry } = views.getNow?.(asked) ?? (await views.get({ ...asked, timeoutMs }));
      add(entry === null ? 0 : Math.min(lengthOfValue(entry), RESULT_BYTES_MAX));
    }
    for (let at = 0; at < readCommandsToRun.length;) {
      const commands = readCommandsToRun.slice(at, at + COMMANDS_MAX);
      const { results } = await views.readCommands({ ...place, commands, timeoutMs });
      const answered = answeredOf(results);
      for (const { value } of answered) add(value === null ? 0 : resultBytes(value));
      at += answered.length;
    }
  }
}

const lengthOfValue = (entry: Entry): number => (blocksOf(entry) ?? entry.value).length;

/** Results larger than RESULTS_BYTES_MAX are admitted when no other results are in flight. */
const hasRoom = (queue: Queue, bytes: number): boolean => queue.bytes === 0 || queue.bytes + bytes <= RESULTS_BYTES_MAX;
