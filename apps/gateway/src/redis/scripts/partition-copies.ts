import { COMMANDS_MAX, TidelineError, asLogTime, isHiddenKey, type ErrorCode } from '#kernel';
import { BUILT_IN_COMMANDS, EntryCopies, copiedState, hugeLengthOf, type CommandState } from '#maps';
import type { ReadPoint } from '#views';
import { encodeGuard, type KeyCondition, type RecordInput, type Result, type ScriptIdentity } from '#wire';
import { ScriptInterrupted, type Reply, type RespVersion } from '#redis';
import type { User } from '../../access/user.js';
import type { ProtocolServices } from '../../protocol/protocol-services.js';
import type { AppendedRange, PartitionAccess } from '../tracking/tracking-client.js';
import type { ScriptTarget } from './leader-scripts.js';
import { RECEIPT_TTL_MS, expiredReply, mayHaveExpired, receiptOf, replyIn } from './receipts.js';

/** A guard has conditions up to this size, so that it fits in a record. */
const GUARD_BYTES_MAX = 512 * 1024;
const CONDITION_BYTES = 16;

/** Returns as many guards as the conditions need. Each also skips the guards behind it if it fails. */
const guardsOf = (conditions: Iterable<KeyCondition>, key: Buffer, records: number): RecordInput[] => {
  const parts: KeyCondition[][] = [];
  let bytes = Infinity;
  for (const condition of conditions) {
    if (bytes > GUARD_BYTES_MAX) {
      parts.push([]);
      bytes = 0;
    }
    bytes += condition.key.length + CONDITION_BYTES;
    parts[parts.length - 1].push(condition);
  }
  return parts.map((part, i) => ({
    key,
    op: encodeGuard(part, records + parts.length - 1 - i),
  }));
};

/** The copies on which one group of scripts runs: it fetches them from the view, and appends their changes. */
export class PartitionCopies {
  readonly copies: EntryCopies;
  /** The offsets at which the copies were read and their changes appended. */
  readonly access: PartitionAccess & { readonly appended: AppendedRange[] };
  /** The end of the append of the changes; null before it. */
  end: ReadPoint | null = null;
  /** The latest log time at which an entry was copied. A view may be ahead of the read point. */
  private copiedAt: number;
  private readonly place: ScriptTarget & { readonly at: ReadPoint };
  /** The keys of the receipts that were fetched, in latin1. They are the gateway's own, so the user needs no right to them. */
  private readonly receiptKeys = new Set<string>();

  private constructor(
    private readonly services: ProtocolServices,
    { view, partition }: ScriptTarget,
    at: ReadPoint,
    /** Whether the read point is a barrier that was requested after the scripts had arrived. */
    private readonly isAtBarrier: boolean,
  ) {
    this.place = { view, partition, at };
    this.copiedAt = at.time ?? 0;
    this.access = { partition, seenOffset: at.offset, appended: [] };
    this.copies = new EntryCopies(
      BUILT_IN_COMMANDS,
      at.time ?? asLogTime(0),
      this,
      services.level.current,
      services.limits.recordBytesMax,
    );
  }

  /** Begins at a barrier. @throws (rejects) TidelineError */
  static async open(services: ProtocolServices, target: ScriptTarget): Promise<PartitionCopies> {
    return new PartitionCopies(services, target, await services.reads.copyPoint(target), true);
  }

  /** Begins at the end of an earlier append. Others may have written since. */
  static behind(services: ProtocolServices, target: ScriptTarget, end: ReadPoint): PartitionCopies {
    return new PartitionCopies(services, target, end, false);
  }

  get hasChanges(): boolean {
    return this.copies.size.steps > 0;
  }

  /** Copies entries synchronously from a local view. Returns false if there is none, or if it has not reached the barrier. */
  copyNow(keys: readonly Buffer[]): boolean {
    const copied = this.services.reads.copiesNow(this.place, keys);
    if (copied === null) return false;
    this.copiedAt = Math.max(this.copiedAt, copied.position.logTime);
    for (let i = 0; i < keys.length; i++) this.copies.add(keys[i], copied.states[i], copied.position.offset);
    return true;
  }

  /** @throws (rejects) TidelineError */
  async fetch(keys: readonly Buffer[]): Promise<void> {
    for (let start = 0; start < keys.length;) {
      const asked = keys.slice(start, start + COMMANDS_MAX);
      const { results, position } = await this.services.reads.copies(this.place, asked);
      // A local view has now reached the barrier. Its own copies share their blocks, and may be larger than an answer.
      if (this.copyNow(asked)) {
        start += asked.length;
        continue;
      }
      this.copiedAt = Math.max(this.copiedAt, position.logTime);
      for (const { ok, code, message, value } of results) {
        if (!ok) throw new TidelineError(code as ErrorCode, message);
        const key = keys[start++];
        const state = hugeLengthOf(value!) === null ? copiedState(value!) : await this.fetchHuge(key, value!);
        this.copies.add(key, state, position.offset);
      }
    }
  }

  /** Fetches the other parts of a huge collection. @throws (rejects) TidelineError · ScriptInterrupted if it has changed meanwhile */
  private async fetchHuge(key: Buffer, first: Result): Promise<CommandState> {
    const state = copiedState(first)!;
    const parts = [state.value];
    for (let from = state.value.length; from < hugeLengthOf(first)!; from += parts.at(-1)!.length) {
      const [{ ok, code, message, value }] = (await this.services.reads.copies(this.place, [key], from)).results;
      if (!ok) throw new TidelineError(code as ErrorCode, message);
      const part = copiedState(value!);
      if (part?.version !== state.version) throw new ScriptInterrupted();
      parts.push(part.value);
    }
    return { ...state, value: Buffer.concat(parts) };
  }

  /** Returns false if the receipt must be fetched. */
  copyReceiptNow(key: Buffer): boolean {
    this.receiptKeys.add(key.toString('latin1'));
    return this.copies.has(key) || this.copyNow([key]);
  }

  /** @throws (rejects) TidelineError */
  fetchReceipts(keys: readonly Buffer[]): Promise<void> {
    for (const key of keys) this.receiptKeys.add(key.toString('latin1'));
    return this.fetch(keys);
  }

  /** Returns null if no other attempt of the script has taken effect, and else the reply. @throws MissingCopy · as `expiredReply` */
  earlierReply(identity: ScriptIdentity): Reply | null {
    const { value } = this.copies.read({ key: identity.key, name: 'get', args: [] });
    if (value?.tag === 'bytes') return replyIn(value.value, identity);
    return mayHaveExpired(identity, this.copiedAt) ? expiredReply(identity) : null;
  }

  addReceipt(identity: ScriptIdentity, reply: Reply, version: RespVersion): void {
    this.copies.apply({ key: identity.key, value: receiptOf(identity, reply, version), ttlMs: RECEIPT_TTL_MS });
  }

  /**
   * Appends the changes. Returns false, with no effect, if an entry has changed since it was copied. `holdKey` is the key of the caller's
   * hold on the partition. @throws (rejects) TidelineError
   */
  async tryCommit(user: User, holdKey?: Buffer): Promise<boolean> {
    const { copies, place } = this;
    const all = copies.records();
    if (all.length === 0) return this.isConsistentSnapshot();
    const changes = all.filter(({ key }) => !this.isReceipt(key));
    if (changes.length > 0) this.allowGuards(user);
    // Hidden records come first (libs/kernel hidden-keys.ts).
    const records = [...all.filter(({ key }) => this.isReceipt(key)), ...changes];
    const guards = guardsOf(copies.conditions(), holdKey ?? records[0].key, records.length);
    const target = { topic: place.view, partition: place.partition };
    const appended = await this.services.scriptWrites.appendAllowed(user, target, [...guards, ...records]);
    this.access.appended.push(appended);
    const { results, lastOffset, logTime } = appended;
    this.end = { offset: lastOffset, time: logTime };
    if (results instanceof TidelineError) throw results;
    const rejected = results.findIndex(({ ok }) => !ok);
    if (rejected < guards.length) return rejected < 0;
    throw new TidelineError('internal', `a view has rejected steps: ${results[rejected].message}`);
  }

  private isReceipt(key: Buffer): boolean {
    return isHiddenKey(key) && this.receiptKeys.has(key.toString('latin1'));
  }

  /** The user must be allowed to read and write every key of the guards, as in any transaction. @throws TidelineError `forbidden` */
  private allowGuards(user: User): void {
    const { view } = this.place;
    if (user.mayWriteAnything(view)) return;
    for (const key of this.copies.keys.filter((each) => !this.isReceipt(each))) {
      user.allow('write', view, key);
      user.allow('read', view, key);
    }
  }

  /** Whether there was a moment since the scripts arrived at which all entries were as they were copied. */
  private async isConsistentSnapshot(): Promise<boolean> {
    if (this.isAtBarrier && this.copies.isOfOneOffset) return true;
    const now = await PartitionCopies.open(this.services, this.place);
    const { keys } = this.copies;
    if (!now.copyNow(keys)) await now.fetch(keys);
    return this.copies.hasVersionsOf(now.copies);
  }
}
