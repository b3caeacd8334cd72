import { asOffset, type GroupId, type NodeId, type Offset } from '#kernel';
import type { Group } from '#replica';
import { openPartitionLog, type CopyFolder, type OpenPartitionLog, type PersistRequest } from '#storage';
import { batchFirstOffset } from '#wire';
import { parseGroupDirectoryName } from '../../libs/storage/src/testing/index.js';
import type { Machine } from './machine.js';
import { ObservedLog } from './observed-log.js';
import type { GroupRecord, Replica } from './observer.js';
import { ShadowLog } from './shadow-log.js';
import { must } from './violation.js';
import type { World } from './world.js';

/** The data directory on each machine's disk. */
export const DATA = 'data';

/** The logs of a machine's process. Every write to them is mirrored in a shadow log that outlives the process. */
export class MachineLogs {
  readonly replicas: Replica[] = [];
  private readonly observed = new Map<GroupId, { readonly copy: NodeId; readonly log: ObservedLog }>();

  constructor(
    private readonly machine: Machine,
    private readonly world: World,
  ) {}

  /** Forgets the logs when the process has ended. */
  clear(): void {
    this.observed.clear();
    this.replicas.length = 0;
  }

  open(place: OpenPartitionLog): ObservedLog {
    const copy = parseGroupDirectoryName(place.directory.slice(DATA.length + 1), this.machine.id)!.name;
    const log = new ObservedLog(openPartitionLog(place), this.observerOf(this.world.record(place.group), copy));
    this.observed.set(place.group, { copy, log });
    return log;
  }

  shadow(group: GroupId): ShadowLog {
    return this.world.record(group).shadow(this.observed.get(group)!.copy);
  }

  /** Notes that the process deletes a copy. */
  remove(copy: CopyFolder): void {
    const closed = this.replicas.findIndex(({ group }) => group.id === copy.group && group.name === copy.name);
    if (closed >= 0) this.replicas.splice(closed, 1);
    this.world.record(copy.group).loseCopy(copy.name);
  }

  /** Builds the shadow of a log that was just opened, and has the checkers compare it with the earlier shadow. */
  opened(group: Group): void {
    const { world } = this;
    const record = world.record(group.id);
    const { log } = this.observed.get(group.id)!;
    const before = record.shadow(group.name);
    const now = new ShadowLog(group.name);
    now.baseOffset = log.baseOffset;
    const baseChain = record.committedChainAt(log.baseOffset) ?? before.chainAt(log.baseOffset);
    must(
      baseChain !== null,
      12,
      `the log of node ${this.machine.id} begins after ${log.baseOffset}, which is not committed`,
    );
    now.baseChain = baseChain;
    // The node reads its log from the newest checkpoint on. Reading more here would discover damage on the node's behalf.
    const [checkpoint] = log.checkpoints;
    const known = checkpoint !== undefined && before.chainAt(checkpoint.offset) !== null ? checkpoint.offset : 0;
    // A power failure may have undone a trim, so that trimmed entries are back.
    for (let i = record.indexOf(log.baseOffset + 1); i < record.committed.length; i++) {
      const entry = record.committed[i];
      if (entry.lastOffset > Math.min(before.baseOffset, known)) break;
      now.entries.push(entry);
    }
    for (const entry of before.entries) {
      if (entry.firstOffset > log.baseOffset && entry.lastOffset <= known) now.entries.push(entry);
    }
    if (log.lastOffset > now.lastOffset) {
      const from = asOffset(now.lastOffset + 1);
      log.scanHeadersSync(from, (header) => {
        if (batchFirstOffset(header) < from) return;
        world.observer.reread(record, now, now.append(header, false));
      });
    }
    must(now.lastOffset === log.lastOffset, 12, `node ${this.machine.id} has lost batches within its log`);
    now.durable = now.lastOffset;
    now.term = log.state.term;
    now.vote = log.state.vote;
    now.acked = before.acked;
    now.highestCommit = group.commitOffset;
    now.seenTerm = log.state.term;
    world.observer.recovered(record, before, now);
    record.shadows.set(group.name, now);
    this.replicas.push({ node: group.name, group, record, shadow: now });
  }

  private observerOf(record: GroupRecord, copy: NodeId): ConstructorParameters<typeof ObservedLog>[1] {
    const { world, machine } = this;
    const { id } = machine;
    const ends: { end: Offset }[] = [];
    return {
      persistBegins: (request: PersistRequest) => {
        const shadow = record.shadow(copy);
        const group = machine.group(record.id) ?? null;
        world.observer.persistBegins({ record, shadow, group }, request);
        const { install, truncateAfter, batches } = request;
        if (install !== undefined) {
          const chain = record.committedChainAt(install.offset)!;
          shadow.rebase(install.offset, chain, install.keepSuffix);
          if (shadow.durable > shadow.lastOffset) shadow.durable = shadow.lastOffset;
        }
        if (truncateAfter !== undefined) shadow.truncateAfter(truncateAfter);
        for (const batch of batches) {
          const entry = shadow.append(batch, true);
          record.bytesByChain.set(entry.chain, batch);
          world.observer.appended(record, shadow, entry);
        }
        ends.push({ end: shadow.lastOffset });
      },
      persistEnded: (request: PersistRequest) => {
        const shadow = record.shadow(copy);
        const { end } = ends.shift()!;
        if (end > shadow.durable) shadow.durable = end;
        if (request.state !== undefined) {
          shadow.term = request.state.term;
          shadow.vote = request.state.vote;
        }
      },
      trimmed: (baseOffset) => {
        world.neededLogs.trimmed(record.id, id, baseOffset);
        const shadow = record.shadow(copy);
        const chain = shadow.chainAt(baseOffset);
        must(chain !== null, 12, `node ${id} trims to ${baseOffset}, which is not the end of a batch`);
        shadow.rebase(baseOffset, chain, true);
      },
      repaired: () => world.trace.note(`node ${id} has repaired group ${record.id}`),
    };
  }
}
