import { TidelineError, asOffset, type Offset } from '#kernel';
import { NO_GROUP, decodeGroup, encodeGroup } from '../group-record.js';
import type { CommittedOffset, GroupChange, GroupStore, StoredGroup } from '../group-store.js';

interface EncodedGroup {
  readonly record: Buffer;
  readonly version: Offset;
}

/** An in-memory GroupStore with the view's encoding. Each change first awaits `delay`, so that another coordinator can overtake it. */
export class MemoryGroupStore implements GroupStore {
  private readonly groups = new Map<string, EncodedGroup>();
  private readonly committed = new Map<string, Map<string, CommittedOffset>>();
  private lastOffset = 0;

  constructor(private readonly delay: () => Promise<void> = () => Promise.resolve()) {}

  async read(group: string): Promise<StoredGroup> {
    const stored = this.groups.get(group);
    return stored === undefined
      ? { record: NO_GROUP, version: asOffset(0) }
      : { record: decodeGroup(stored.record), version: stored.version };
  }

  async change(group: string, version: Offset, { record, commits, forgotten }: GroupChange): Promise<Offset> {
    await this.delay();
    this.check(group, version);
    const offsets = this.committed.get(group) ?? new Map<string, CommittedOffset>();
    this.committed.set(group, offsets);
    for (const commit of commits ?? []) offsets.set(`${commit.topicId}/${commit.partition}`, commit);
    for (const { topicId, partition } of forgotten ?? []) offsets.delete(`${topicId}/${partition}`);
    if (!record) return version;
    const next = asOffset(++this.lastOffset);
    this.groups.set(group, { record: encodeGroup(record), version: next });
    return next;
  }

  async offsets(group: string): Promise<readonly CommittedOffset[]> {
    return [...(this.committed.get(group)?.values() ?? [])];
  }

  async remove(group: string, version: Offset): Promise<void> {
    this.check(group, version);
    this.groups.delete(group);
    this.committed.delete(group);
  }

  async list(): Promise<readonly (StoredGroup & { readonly group: string })[]> {
    return Promise.all([...this.groups.keys()].map(async (group) => ({ group, ...(await this.read(group)) })));
  }

  private check(group: string, version: Offset): void {
    if ((this.groups.get(group)?.version ?? 0) === version) return;
    throw new TidelineError('condition-failed', `group ${group} has been changed`);
  }
}
