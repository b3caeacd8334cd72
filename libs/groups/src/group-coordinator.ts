import { TidelineError, isTidelineError, toTidelineError, type Clock, type Offset, type Scheduler } from '#kernel';
import {
  ConsumerGroup,
  type JoinRequest,
  type Joined,
  type MemberAt,
  type MemberName,
  type SyncRequest,
  type Synced,
} from './consumer-group.js';
import type { GroupRecord } from './group-record.js';
import type { CommittedOffset, GroupChange, GroupStore } from './group-store.js';

/** Tells whether this node is the group coordinator. */
export interface Leadership {
  /** The last known state, which may be stale. */
  readonly isHere: boolean;
  /** Confirms the leadership with a read barrier. */
  confirm(): Promise<boolean>;
}

/** The interval between checks for expired sessions. */
const TICK_MS = 100;
/** The most that the session clock advances in one tick. A paused process receives no heartbeats, and must not expire members for it. */
const TICK_MS_MAX = 1_000;
const GROUPS_MAX = 10_000;

interface Waiting {
  resolve(answer: Joined | Synced): void;
  reject(error: TidelineError): void;
}

/** A group that has members, or is about to. */
interface LiveGroup {
  readonly name: string;
  readonly machine: ConsumerGroup;
  version: Offset;
  /** Resolves when all changes so far are stored. */
  stored: Promise<void>;
  /** Each member's pending calls, oldest first. */
  readonly waiting: Map<string, Waiting[]>;
  /** The group was dropped from memory, so the next request loads it again. */
  isDropped: boolean;
}

const notCoordinator = (): TidelineError =>
  new TidelineError('not-leader', 'another node coordinates the consumer groups');

/**
 * Coordinates all groups of the cluster, on one gateway. A change is stored before it is answered, conditionally on the
 * group's version. So a deposed coordinator that still thinks it leads can neither assign partitions nor commit offsets.
 */
export class GroupCoordinator {
  private readonly groups = new Map<string, Promise<LiveGroup>>();
  /** The last record with assignments of each group that has had one since `takeAssigned`. */
  private assigned = new Map<string, GroupRecord>();
  /** The session clock; see `TICK_MS_MAX`. */
  private nowMs = 0;
  private lastTickMs: number;
  private cancelTick: () => void = () => undefined;
  private isClosed = false;
  /** All groups with members have been loaded, so that their sessions can expire. */
  private hasTakenOver = false;

  constructor(
    private readonly parts: {
      readonly store: GroupStore;
      readonly leadership: Leadership;
      readonly time: { readonly clock: Clock; readonly scheduler: Scheduler };
    },
  ) {
    this.lastTickMs = parts.time.clock.monotonicMs();
    this.scheduleTick();
  }

  /** Waits until all members have joined. @throws (rejects) `not-leader` · as ConsumerGroup.join */
  join(group: string, request: JoinRequest): Promise<Joined> {
    return this.withGroup(group, (live) => waitFor<Joined>(live, live.machine.join(request, this.nowMs)));
  }

  /** Waits until the leader has sent the assignments. @throws (rejects) `not-leader` · as ConsumerGroup.sync */
  sync(group: string, request: SyncRequest): Promise<Synced> {
    return this.withGroup(group, (live) => {
      live.machine.sync(request, this.nowMs);
      return waitFor<Synced>(live, request.memberId);
    });
  }

  heartbeat(group: string, caller: MemberAt): Promise<void> {
    return this.withGroup(group, async ({ machine }) => machine.heartbeat(caller, this.nowMs));
  }

  leave(group: string, caller: MemberName): Promise<void> {
    return this.withGroup(group, async ({ machine }) => machine.leave(caller, this.nowMs));
  }

  /** @throws (rejects) `stale-generation` · `rebalancing` · `unknown-member` · `not-leader` … */
  async commit(group: string, caller: MemberAt, commits: readonly CommittedOffset[]): Promise<void> {
    for (;;) {
      const live = await this.withGroup(group, async (found) => found);
      live.machine.checkCommit(caller, this.nowMs);
      if (commits.length === 0) return;
      const { version, stored } = live;
      try {
        if (live.machine.state === 'empty') await this.storeNext(live, { record: live.machine.record, commits });
        else await this.parts.store.change(group, version, { commits });
        return;
      } catch (thrown) {
        const error = toTidelineError(thrown);
        // If the group was being stored meanwhile, the member's right to commit is checked again.
        const isOvertaken = live.version !== version || live.stored !== stored;
        if (error.code !== 'condition-failed') throw error;
        if (isOvertaken || live.isDropped) continue;
        this.forget(live, error);
        throw notCoordinator();
      }
    }
  }

  /** Stores offsets while the generation waits for its leader's assignments, and so no member can commit. Otherwise it does nothing. */
  commitStarts(group: string, { generation }: MemberAt, commits: readonly CommittedOffset[]): Promise<void> {
    return this.withGroup(group, async (live) => {
      const { state, record } = live.machine;
      if (state === 'assigning' && record.generation === generation)
        await this.storeNext(live, { record, commits, areStarts: true });
    });
  }

  rebalance(group: string): Promise<void> {
    return this.withGroup(group, async ({ machine }) => machine.rebalance(this.nowMs));
  }

  /** The names of the groups that are loaded on this node. */
  get names(): readonly string[] {
    return [...this.groups.keys()];
  }

  get leads(): boolean {
    return this.parts.leadership.isHere;
  }

  /** Returns the group's state in memory, or null if it is not loaded on this node. */
  async live(group: string): Promise<Pick<ConsumerGroup, 'state' | 'record' | 'assignmentOf'> | null> {
    return (await this.groups.get(group))?.machine ?? null;
  }

  /** Returns the last record with assignments of each group that has got some since the last call. Its members may have left again. */
  takeAssigned(): ReadonlyMap<string, GroupRecord> {
    const { assigned } = this;
    this.assigned = new Map();
    return assigned;
  }

  close(): void {
    this.isClosed = true;
    this.cancelTick();
    this.forgetAll(new TidelineError('shutting-down', 'the node is stopping'));
  }

  /** Runs `act` on the group, and resolves when the resulting changes are stored. */
  private async withGroup<T>(name: string, act: (group: LiveGroup) => Promise<T>): Promise<T> {
    const { leadership } = this.parts;
    // Members may learn of a new leader before this node does.
    if (!leadership.isHere && !(await leadership.confirm())) {
      this.forgetAll(notCoordinator());
      throw notCoordinator();
    }
    const live = await (this.groups.get(name) ?? this.open(name));
    if (live.isDropped) return this.withGroup(name, act);
    const answer = act(live);
    // If storing fails first, the answer is never awaited.
    answer.catch(() => undefined);
    this.applyEffects(live);
    await live.stored.catch((error: unknown) => {
      throw isTidelineError(error, 'condition-failed') ? notCoordinator() : error;
    });
    return answer;
  }

  private open(name: string): Promise<LiveGroup> {
    if (this.groups.size >= GROUPS_MAX)
      return Promise.reject(
        new TidelineError(
          'overloaded',
          `at most ${GROUPS_MAX} groups can have members at once: stop the consumers of another`,
        ),
      );
    const opened = this.takeOver(name);
    this.groups.set(name, opened);
    opened.catch(() => {
      if (this.groups.get(name) === opened) this.groups.delete(name);
    });
    return opened;
  }

  /** Loads the group and rewrites it unchanged. The new version fences the previous coordinator. */
  private async takeOver(name: string): Promise<LiveGroup> {
    const { store, leadership } = this.parts;
    if (!(await leadership.confirm())) throw notCoordinator();
    const { record, version } = await store.read(name);
    const hasMembers = record.members.length > 0;
    return {
      name,
      machine: new ConsumerGroup(record, this.nowMs),
      version: hasMembers ? await store.change(name, version, { record }) : version,
      stored: Promise.resolve(),
      waiting: new Map(),
      isDropped: false,
    };
  }

  private applyEffects(live: LiveGroup): void {
    const { record, answers } = live.machine.takeEffects();
    if (record) void this.storeNext(live, { record });
    if (record?.assigned && record.members.length > 0) this.assigned.set(live.name, record);
    for (const answer of answers) {
      const waiting = live.waiting.get(answer.memberId);
      const call = waiting?.shift();
      if (waiting?.length === 0) live.waiting.delete(answer.memberId);
      if (call === undefined) continue;
      live.stored.then(
        () => ('error' in answer ? call.reject(answer.error) : call.resolve(answer.answer)),
        () => call.reject(notCoordinator()),
      );
    }
    // An empty group is fully stored, so it can be dropped from memory.
    if (live.machine.state === 'empty' && live.machine.nextExpiryMs === Number.POSITIVE_INFINITY) this.drop(live);
  }

  /** Stores changes in sequence, each conditional on the version that the previous one produced. */
  private storeNext(live: LiveGroup, change: GroupChange & { readonly record: GroupRecord }): Promise<void> {
    const stored = live.stored.then(async () => {
      live.version = await this.parts.store.change(live.name, live.version, change);
    });
    live.stored = stored;
    stored.catch((error: unknown) => this.forget(live, error));
    return stored;
  }

  /** Drops a group whose state differs from the store or cannot be stored. Its pending calls fail, and the members rejoin. */
  private forget(live: LiveGroup, thrown: unknown): void {
    this.drop(live);
    const error = toTidelineError(thrown);
    const reason = error.code === 'condition-failed' ? notCoordinator() : error;
    for (const waiting of live.waiting.values()) for (const call of waiting) call.reject(reason);
    live.waiting.clear();
  }

  private drop(live: LiveGroup): void {
    if (!live.isDropped) this.groups.delete(live.name);
    live.isDropped = true;
  }

  private forgetAll(reason: TidelineError): void {
    this.hasTakenOver = false;
    this.assigned.clear();
    for (const opened of this.groups.values()) {
      opened.then(
        (live) => this.forget(live, reason),
        () => undefined,
      );
    }
  }

  private scheduleTick(): void {
    if (this.isClosed) return;
    this.cancelTick = this.parts.time.scheduler.after(TICK_MS, () => {
      const nowMs = this.parts.time.clock.monotonicMs();
      this.nowMs += Math.min(nowMs - this.lastTickMs, TICK_MS_MAX);
      this.lastTickMs = nowMs;
      this.tick().then(
        () => this.scheduleTick(),
        () => this.scheduleTick(),
      );
    });
  }

  private async tick(): Promise<void> {
    const { leadership, store } = this.parts;
    if (!leadership.isHere) {
      if (this.groups.size > 0 || this.hasTakenOver) this.forgetAll(notCoordinator());
      return;
    }
    if (!this.hasTakenOver) {
      if (!(await leadership.confirm())) return;
      const withMembers = (await store.list()).filter(({ record }) => record.members.length > 0);
      await Promise.all(withMembers.map(({ group }) => this.groups.get(group) ?? this.open(group)));
      this.hasTakenOver = true;
    }
    const due: LiveGroup[] = [];
    for (const opened of this.groups.values()) {
      const live = await opened.catch(() => null);
      if (live && live.machine.nextExpiryMs <= this.nowMs) due.push(live);
    }
    // A deposed coordinator must not expire its successor's members. Heartbeats that arrive during the check still count.
    if (due.length === 0 || !(await leadership.confirm())) return;
    for (const live of due) {
      if (live.isDropped) continue;
      live.machine.expire(this.nowMs);
      this.applyEffects(live);
    }
  }
}

const waitFor = <T extends Joined | Synced>(live: LiveGroup, memberId: string): Promise<T> =>
  new Promise<T>((resolve, reject) => {
    const waiting = live.waiting.get(memberId) ?? [];
    waiting.push({ resolve: (answer) => resolve(answer as T), reject });
    live.waiting.set(memberId, waiting);
  });
