import {
  COMMANDS_MAX,
  REQUEST_BYTES_MAX,
  TidelineError,
  isTidelineError,
  partitionOf,
  toTidelineError,
  type Offset,
} from '#kernel';
import type { LogTopic } from '#command-log';
import { hasLongResult, type ApplyResult } from '#maps';
import type { Reply } from '#redis';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { EXCEPTIONS, type Admitted, type Allowed } from '../service/writes/admission.js';
import { RESULTS_BYTES_TOGETHER } from '../service/writes/awaited-results.js';
import { readOnePage, readAtOnePosition } from '../service/reads/long-reads.js';
import type { User } from '../access/user.js';
import type { AppendedTogether } from '../service/writes/write-path.js';
import type { EntryPlan, KeyCall } from './commands/command.js';
import { replyOf, replyOfResult } from './errors.js';
import { appendApart, appendInPieces, readApart } from './parted-commands.js';
import type { RedisSession } from './redis-session.js';
import type { AppendedRange } from './tracking/tracking-client.js';
import { PaddedEntries } from '../service/writes/padded-entries.js';

/** The position of a call or record in its partition's commands, by which its reply is found. */
interface Place {
  readonly part: PartitionCommands;
  readonly index: number;
}

interface PendingCommand {
  readonly plan: EntryPlan;
  readonly places: readonly Place[];
}

/** Once a partition has this many bytes or records to append, the next write begins a new arrival. */
const WRITTEN_BYTES_MAX = 1024 * 1024;
const RECORDS_MAX = 16_384;
const LONG_RESULTS_MAX = 64;
/** A new arrival also begins once commands such as SETRANGE have added this many zeros, so that it is refused if they have filled the memory. */
const PADDED_BYTES_MAX = 32 * 1024 * 1024;
/** A command whose records have more bytes is appended in several batches. */
const BATCH_BYTES_MAX = REQUEST_BYTES_MAX;
/** A command with more records is also split if their results are needed. */
const BATCH_RESULTS_MAX = 32_768;

/**
 * An arrival is the pipelined commands of one connection that came together. It runs as one append and then one read per partition.
 *
 *     SET a 1 · INCR b · GET a        append [put a, incr b] ─► results, and reads [get a] as of that append
 *     GET a · SET a 2                 the write would change what the read sees: `add` rejects it, and it begins the next arrival
 *
 * A read after a write needs no barrier: the write was appended after the read arrived, so its offset serves as one. This holds only within
 * one arrival, because the offset of an earlier write says nothing about what other clients have written since.
 */
export class Arrival {
  private readonly parts: (PartitionCommands | undefined)[] = [];
  private readonly commands: (PendingCommand | Reply)[] = [];
  /** The records of the command that is being added. The array is reused. */
  private readonly admitted: Admitted[] = [];
  private readonly padded = new PaddedEntries();
  private hasReads = false;
  /** The number of commands whose replies have been returned. */
  private replied = 0;

  constructor(
    private readonly services: ProtocolServices,
    private readonly user: User,
    private readonly database: LogTopic,
    private readonly session: Pick<RedisSession, 'readOnly' | 'writtenTo' | 'server'>,
  ) {}

  /** Adds a reply that is already known, keeping its position among the other commands. */
  answer(reply: Reply): void {
    this.commands.push(reply);
  }

  /** Returns false without adding the command if it must wait for the replies to the earlier ones. */
  add(plan: EntryPlan): boolean {
    plan.tracked?.client.hold();
    if (plan.does === 'read') {
      if (plan.calls.some(({ key }) => this.part(key).isFullOfReads)) return false;
      const places = plan.calls.map((call) => this.part(call.key).read(call));
      for (const { part } of places) part.endCommand();
      this.commands.push({ plan, places });
      this.hasReads = true;
      return true;
    }
    // A command that the topic does not accept is rejected here. In a batch it would make the commands beside it fail, too.
    const { services, user, database, admitted } = this;
    try {
      const allowed = services.admission.allow(user, database.name, plan.records, EXCEPTIONS.executedCommand);
      for (let i = 0; i < allowed.length; i++) admitted[i] = this.part(plan.records[i].key).admit(database, allowed[i]);
    } catch (error) {
      this.answer(replyOf(error, { wrote: false }));
      return true;
    }
    if (this.padded.bytes >= PADDED_BYTES_MAX) return false;
    for (const { key } of plan.records) {
      const part = this.part(key);
      if (part.isFullOfWrites || (this.hasReads && part.readsKey(key))) return false;
    }
    for (const record of plan.records) this.padded.add(record);
    const places = plan.records.map(({ key }, i) => {
      const place = this.part(key).write(admitted[i], !plan.isCertain);
      if (plan.apart) place.part.endStep();
      return place;
    });
    for (const { part } of places) part.endStep();
    this.commands.push({ plan, places });
    return true;
  }

  /** Whether all replies have been returned. */
  get isAnswered(): boolean {
    return this.replied === this.commands.length;
  }

  /** Returns the next replies in command order: as many as fit the size limit, but at least one. It never rejects. */
  async replies(): Promise<readonly Reply[]> {
    const { commands, replied, parts } = this;
    if (replied === 0) {
      const { readOnly } = this.session;
      const written = this.session.writtenTo(this.database);
      const kind = readOnly ? 'stale' : 'default';
      // A single partition skips `Promise.all`: most commands arrive alone, and each extra promise adds latency.
      if (parts.length === 1) await parts[0]!.begin(kind, written);
      else await Promise.all(parts.map((part) => part?.begin(kind, written)));
    } else {
      const behind = new Set(placesOf(commands[replied]).flatMap((place) => (isAnswered(place) ? [] : place.part)));
      await Promise.all([...behind].map((part) => part.readMore()));
    }
    let end = replied;
    while (end < commands.length && placesOf(commands[end]).every(isAnswered)) end++;
    this.replied = end;
    return commands.slice(replied, end).map((command) => ('plan' in command ? this.replyTo(command) : command));
  }

  private replyTo(command: PendingCommand): Reply {
    command.plan.tracked?.report((key) => this.part(key).access);
    const { totals } = this.session.server.counts;
    for (const { part, index } of placesOf(command)) {
      if (part.hasFound(index)) totals.hits++;
      else totals.misses++;
    }
    return combinedReply(command);
  }

  private part(key: Buffer | null): PartitionCommands {
    const partition = key === null || this.database.partitions === 1 ? 0 : partitionOf(key, this.database.partitions);
    return (this.parts[partition] ??= new PartitionCommands(this.services, this.user, this.database.name, partition));
  }
}

const placesOf = (command: PendingCommand | Reply): readonly Place[] =>
  'plan' in command && command.plan.does === 'read' ? command.places : [];

const isAnswered = ({ part, index }: Place): boolean => part.hasAnswered(index);

const combinedReply = ({ plan, places }: PendingCommand): Reply => {
  try {
    return plan.combine(
      places.map(({ part, index }) =>
        plan.does === 'read' ? part.answer(index) : part.resultOf(index, plan.isCertain),
      ),
    );
  } catch (error) {
    return replyOf(error, { wrote: false });
  }
};

/** The calls and records of an arrival that belong to one partition. */
class PartitionCommands {
  readonly access: { partition: number; seenOffset: number; appended: AppendedRange[] };
  private readonly records: Admitted[] = [];
  private writtenBytes = 0;
  /** The number of records whose results may be as long as an entry. */
  private longResults = 0;
  /** The estimated bytes of those results. */
  private resultBytes = 0;
  /** The end index of each step in `records`. The records of one step take effect together. */
  private readonly stepEnds: number[] = [];
  private wantsResults = false;
  private admitRecord: ((record: Allowed) => Admitted) | null = null;
  private readonly calls: KeyCall[] = [];
  /** The end index of each command in `calls`. */
  private readonly commandEnds: number[] = [];
  /** The keys of the first `keysSeen` calls, in latin1. They are collected only when a write checks for a conflict. */
  private readonly keys = new Set<string>();
  private keysSeen = 0;

  /** The reply to every record if the append failed. */
  private appendError: Reply | null = null;
  /** The replies to single records, if they were not appended together. */
  private parted: readonly Reply[] | null = null;
  private results: readonly ApplyResult[] = [];
  private resultsError: Reply | null = null;
  private consistency: Consistency = LINEARIZABLE;
  /** Answers to the calls from `answeredBefore` on. Earlier answers have been sent and are not kept. */
  private answers: readonly ApplyResult[] = [];
  private answeredBefore = 0;
  /** The reply to every unanswered call if a read failed. */
  private answersError: Reply | null = null;

  constructor(
    private readonly services: ProtocolServices,
    private readonly user: User,
    private readonly view: string,
    private readonly partition: number,
  ) {
    this.access = { partition, seenOffset: 0, appended: [] };
  }

  get isFullOfReads(): boolean {
    return this.calls.length >= COMMANDS_MAX;
  }

  get isFullOfWrites(): boolean {
    const { records, writtenBytes, longResults, resultBytes } = this;
    if (resultBytes >= RESULTS_BYTES_TOGETHER) return true;
    return writtenBytes >= WRITTEN_BYTES_MAX || records.length >= RECORDS_MAX || longResults >= LONG_RESULTS_MAX;
  }

  admit(topic: LogTopic, record: Allowed): Admitted {
    return (this.admitRecord ??= this.services.admission.into(this.user, topic, this.partition))(record);
  }

  readsKey(key: Buffer | null): boolean {
    for (; this.keysSeen < this.calls.length; this.keysSeen++) {
      const { key: own, otherKeys } = this.calls[this.keysSeen];
      this.keys.add(own.toString('latin1'));
      for (const other of otherKeys) this.keys.add(other.toString('latin1'));
    }
    return this.keys.size > 0 && (key === null || this.keys.has(key.toString('latin1')));
  }

  read(call: KeyCall): Place {
    return { part: this, index: this.calls.push(call) - 1 };
  }

  /** Marks the calls that `read` has added since the last mark as those of one command. */
  endCommand(): void {
    if (this.commandEnds.at(-1) !== this.calls.length) this.commandEnds.push(this.calls.length);
  }

  /** Marks the records that `write` has added since the last mark as one step: they take effect together. */
  endStep(): void {
    if (this.stepEnds.at(-1) !== this.records.length) this.stepEnds.push(this.records.length);
  }

  write(record: Admitted, wantsResult: boolean): Place {
    this.writtenBytes += bytesOf(record);
    if (record.op !== undefined && hasLongResult(record.op)) {
      this.longResults++;
      this.resultBytes += this.services.writes.resultBytesOf({ topic: this.view, partition: this.partition }, record);
    }
    if (wantsResult) this.wantsResults = true;
    return { part: this, index: this.records.push(record) - 1 };
  }

  hasAnswered(index: number): boolean {
    return this.answersError !== null || index < this.answeredBefore + this.answers.length;
  }

  /** Whether the key of an answered call had an entry. */
  hasFound(index: number): boolean {
    return (this.answers.at(index - this.answeredBefore)?.entryOffset ?? 0) > 0;
  }

  resultOf(index: number, isCertain = false): Reply {
    return (
      this.parted?.[index] ??
      this.appendError ??
      (isCertain ? OK : (this.resultsError ?? replyOfResult(this.results[index])))
    );
  }

  answer(index: number): Reply {
    const answer = this.answers.at(index - this.answeredBefore);
    return answer === undefined ? this.answersError! : replyOfResult(answer);
  }

  /** Appends the records, then starts the reads. `written` has the connection's last offset by partition, which every read must see. */
  async begin(kind: 'stale' | 'default', written: Map<number, Offset>): Promise<void> {
    const { partition } = this;
    const appended = this.records.length === 0 ? null : await this.append();
    if (appended !== null) written.set(appended.partition, appended.lastOffset);
    const after = written.get(partition);
    // After a split, one partition's offset says nothing about the keys that have moved.
    if (this.parted === null && (appended?.partition ?? partition) === partition)
      this.consistency = { kind: appended === null ? kind : 'session', ...(after !== undefined && { after }) };
    if (this.calls.length > 0) await this.readMore();
  }

  /** Fetches the answers to the next calls. The calls of one command are answered at one position of the view. */
  async readMore(): Promise<void> {
    const { calls, commandEnds, user, view, consistency } = this;
    const start = this.answeredBefore + this.answers.length;
    if (start === calls.length) return;
    this.answeredBefore = start;
    this.answers = [];
    const asked = { reads: this.services.reads, memory: this.services.memory, user, view, consistency };
    try {
      const { results: answers, position } = await readOnePage(asked, calls.slice(start));
      if (start === 0) this.access.seenOffset = position.offset;
      const end = commandEnds.findLast((each) => each <= start + answers.length) ?? 0;
      if (end > start) this.answers = answers.slice(0, end - start);
      else {
        const firstEnd = commandEnds.find((each) => each > start);
        this.answers = await readAtOnePosition(asked, calls.slice(start, firstEnd));
      }
    } catch (error) {
      if (!isTidelineError(error, 'cross-partition')) this.answersError = replyOf(error, { wrote: false });
      else
        this.answers = await readApart(
          asked,
          calls.slice(
            start,
            commandEnds.find((each) => each > start),
          ),
        );
    }
  }

  /** Appends all records in one batch, or in several consecutive batches if they do not fit. */
  private async append(): Promise<AppendedTogether | null> {
    const { records, user, view, partition, wantsResults } = this;
    const checking = this.services.admission.costs.check([{ topic: view, partition, records }]);
    if (
      checking !== null &&
      (await checking.then(
        () => false,
        () => true,
      ))
    ) {
      this.parted = await appendInPieces(this.services, { user, view, records, stepEnds: this.stepEnds }, partition);
      return null;
    }
    const results: ApplyResult[] = [];
    let last: AppendedTogether | null = null;
    for (let start = 0; start < records.length;) {
      const end = this.endOfBatch(start);
      const batch = start === 0 && end === records.length ? records : records.slice(start, end);
      try {
        last = await this.services.writes.appendTo(user, { topic: view, partition }, batch, wantsResults);
      } catch (error) {
        if (start === 0 && isTidelineError(error, 'cross-partition'))
          this.parted = await appendApart(this.services, { user, view, records, stepEnds: this.stepEnds });
        this.appendError = replyOf(start === 0 ? error : partialFailure(error), { wrote: true });
        return null;
      }
      if (last.partition === partition) {
        if (start === 0) this.access.seenOffset = last.firstOffset - 1;
        this.access.appended.push(last);
      }
      if (last.results instanceof TidelineError) this.resultsError = replyOf(last.results, { wrote: true });
      else if (end < records.length || start > 0) for (const result of last.results) results.push(result);
      else this.results = last.results;
      start = end;
    }
    if (results.length > 0) this.results = results;
    return last;
  }

  private endOfBatch(start: number): number {
    const recordsMax = this.wantsResults ? BATCH_RESULTS_MAX : Infinity;
    if (this.writtenBytes <= BATCH_BYTES_MAX && this.records.length <= recordsMax) return this.records.length;
    let end = start;
    let bytes = 0;
    for (let at = start, step = this.stepEnds.findIndex((each) => each > start); step < this.stepEnds.length; step++) {
      for (; at < this.stepEnds[step]; at++) bytes += bytesOf(this.records[at]);
      if (end > start && (bytes > BATCH_BYTES_MAX || at - start > recordsMax)) break;
      end = at;
    }
    return end;
  }
}

/** Bytes that a record takes at most beside its key, value and op. */
const RECORD_FRAME_BYTES = 48;

const bytesOf = ({ key, value, op }: Admitted): number =>
  (key?.length ?? 0) + (value?.length ?? 0) + (op?.length ?? 0) + RECORD_FRAME_BYTES;

/** The error of a batch that failed after earlier batches had taken effect. */
const partialFailure = (thrown: unknown): TidelineError => {
  const { code, message } = toTidelineError(thrown);
  return new TidelineError(code, `a part of it has taken effect: ${message}`, { outcome: 'unknown', cause: thrown });
};

const OK: Reply = { tag: 'ok' };
