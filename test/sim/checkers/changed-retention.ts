import type { MapView } from '#maps';
import {
  ControlKind,
  batchControlKind,
  batchIsControl,
  batchLogTime,
  decodeRecords,
  deletionOffsetAt,
  ttlRecordAt,
} from '#wire';
import type { GroupRecord } from '../observer.js';
import { must } from '../violation.js';

export const RETENTION_INVARIANT = 69;

interface Written {
  readonly offset: number;
  readonly logTime: number;
}

/**
 * 69: on every host, a compacted topic has exactly the entries that its retention, as changed in its log, and DeleteRecords have left. The
 * cluster deletes only expired records, and in the end all of them.
 */
export class ChangedRetentionChecker {
  /** The changes of the TTL that the log has. */
  changes = 0;
  /** The offsets below which the client has asked for a deletion. */
  readonly requested = new Set<number>();
  private ttlMs: number;
  private changedAtMs = 0;
  private expiredUntil = 0;
  private deletedBefore = 0;
  private seen = 0;
  private readonly records: Written[] = [];
  private readonly entries = new Map<string, Written & { expiresAt: number }>();
  /** The live entries after each batch, by its last offset. */
  private readonly states = new Map<number, string>();

  constructor(
    private readonly record: GroupRecord,
    private readonly keys: readonly string[],
    firstTtlMs: number,
  ) {
    this.ttlMs = firstTtlMs;
  }

  get recordsEnd(): number {
    this.follow();
    return (this.records.at(-1)?.offset ?? -1) + 1;
  }

  get isAllDeleted(): boolean {
    return this.recordsEnd <= this.deletedBefore;
  }

  private follow(): void {
    const { committed } = this.record;
    for (const { bytes, lastOffset } of committed.slice(this.seen, (this.seen = committed.length))) {
      const batch = Buffer.from(bytes!);
      const now = batchLogTime(batch);
      this.expiredUntil = Math.max(this.expiredUntil, now - this.ttlMs);
      for (const [key, { expiresAt }] of this.entries) if (expiresAt <= now) this.entries.delete(key);
      if (batchIsControl(batch)) this.applyControl(batch, now);
      for (const { key, value, offset } of decodeRecords(batch)) {
        this.records.push({ offset, logTime: now });
        if (value === null) this.entries.delete(String(key));
        else this.entries.set(String(key), { offset, logTime: now, expiresAt: now + this.ttlMs });
      }
      this.states.set(
        lastOffset,
        this.textOf((key) => this.entries.get(key) ?? null),
      );
    }
  }

  private applyControl(batch: Buffer, now: number): void {
    const kind = batchControlKind(batch);
    if (kind === ControlKind.ChangeTtl && ttlRecordAt(batch, 0).atMs > this.changedAtMs) {
      const { atMs, ttlMs } = ttlRecordAt(batch, 0);
      const oldMs = this.ttlMs;
      [this.changedAtMs, this.ttlMs] = [atMs, ttlMs ?? Infinity];
      this.changes++;
      for (const entry of this.entries.values())
        if (entry.expiresAt === entry.logTime + oldMs) entry.expiresAt = Math.max(entry.logTime + this.ttlMs, now + 1);
    } else if (kind === ControlKind.DeleteEntries) {
      for (const [key, { offset }] of this.entries) if (offset < deletionOffsetAt(batch, 0)) this.entries.delete(key);
    } else if (kind === ControlKind.DeleteBefore) {
      const before = deletionOffsetAt(batch, 0);
      const last = this.records.find(({ offset }) => offset === before - 1);
      const isAsked = [...this.requested].some((offset) => offset >= before);
      must(
        isAsked || (last !== undefined && last.logTime <= this.expiredUntil),
        RETENTION_INVARIANT,
        () => `the records before ${before} are deleted, and that is not the end of an expired record`,
      );
      this.deletedBefore = Math.max(this.deletedBefore, before);
    }
  }

  private textOf(
    entryOf: (key: string) => { readonly offset: number; readonly expiresAt: number | null } | null,
  ): string {
    const texts = this.keys.flatMap((key) => {
      const entry = entryOf(key);
      return entry === null ? [] : `${key}@${entry.offset} until ${entry.expiresAt ?? Infinity}`;
    });
    return texts.join(', ');
  }

  host(node: number, view: MapView): void {
    this.follow();
    const expected = this.states.get(view.offset);
    const found = this.textOf((key) => view.get(Buffer.from(key), view.logTime));
    must(
      expected === undefined || found === expected,
      RETENTION_INVARIANT,
      () => `node ${node} has [${found}] at offset ${view.offset}, and the log makes [${expected}]`,
    );
  }
}
