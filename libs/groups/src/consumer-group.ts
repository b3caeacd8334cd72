import { TidelineError } from '#kernel';
import { NO_GROUP, type GroupRecord, type MemberProtocol, type MemberRecord } from './group-record.js';

/**
 * The state machine of one consumer group, following Kafka's classic rebalance protocol:
 *
 *     empty ──join──► joining ──all have joined, or the time is over──► assigning ──the leader has shared out──► stable
 *       ▲                ▲                                                  │                                      │
 *       └──nobody left───┴───────────── a member joins, leaves or falls silent ◄───────────────────────────────────┘
 *
 * Leaving `joining` begins a new generation. One member, the leader, receives the list of members and assigns the partitions; subscriptions
 * and assignments are opaque here. The class is pure: time is an argument, and `takeEffects` returns what to store and to answer.
 * The answers may be sent only after the record is stored, or a new coordinator would not know what was promised.
 */
export type GroupState = 'empty' | 'joining' | 'assigning' | 'stable';

export interface JoinRequest extends Omit<MemberRecord, 'id' | 'assignment'> {
  /** Empty on a member's first join. */
  readonly memberId: string;
  /** The id to give a member that has none. A client that chooses its own id passes it here on every join. */
  readonly newMemberId: string;
  /** A new member must learn its id and rejoin with it, so that a lost answer leaves no duplicate member. */
  readonly needsKnownId: boolean;
  readonly protocolType: string;
  /** True for a member of our own client, and absent for one of Kafka's. */
  readonly isOwn?: true;
}

export interface Joined {
  readonly generation: number;
  readonly protocolType: string;
  readonly protocol: string;
  readonly leader: string;
  readonly memberId: string;
  /** Empty for all but the leader. */
  readonly members: readonly { readonly id: string; readonly instanceId: string | null; readonly metadata: Buffer }[];
}

/** The ids by which a member names itself. */
export interface MemberName {
  readonly memberId: string;
  readonly instanceId: string | null;
}
export interface MemberAt extends MemberName {
  readonly generation: number;
}

export interface SyncRequest extends MemberAt {
  /** Null if the member does not name it. */
  readonly protocolType: string | null;
  readonly protocol: string | null;
  /** Empty for all but the leader. */
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Buffer }[];
}

export interface Synced {
  readonly protocolType: string;
  readonly protocol: string;
  readonly assignment: Buffer;
}

export type Answer = { readonly memberId: string } & (
  | { readonly call: 'join'; readonly answer: Joined }
  | { readonly call: 'sync'; readonly answer: Synced }
  | { readonly call: 'join' | 'sync'; readonly error: TidelineError }
);

export interface Effects {
  /** The record to store, or null if no durable state has changed. */
  readonly record: GroupRecord | null;
  readonly answers: readonly Answer[];
}

/** How long the first rebalance of a group waits for further members, in ms. */
export const FIRST_ROUND_MS = 200;
export const MEMBERS_MAX = 1_000;
const PROTOCOLS_MAX = 32;
export const SESSION_TIMEOUT_MS = { min: 1_000, max: 1_800_000 } as const;
/** The largest number that Kafka's protocol can carry, which clients send to mean no limit. */
const REBALANCE_TIMEOUT_MS_MAX = 2 ** 31 - 1;

const NOTHING = Buffer.alloc(0);

interface Member extends MemberRecord {
  readonly assignment: Buffer;
  /** The call that the member waits for. */
  readonly waitsFor: 'join' | 'sync' | null;
  /** The end of the member's session, which each request extends. It does not apply while the member waits for an answer. */
  readonly sessionEndsAtMs: number;
}

const error = (code: TidelineError['code'], message: string): TidelineError => new TidelineError(code, message);
const rebalancing = (): TidelineError => error('rebalancing', 'the group is being shared out anew: join again');
const unknownMember = (id: string): TidelineError => error('unknown-member', `the group has no member ${id}`);
const fenced = (instanceId: string): TidelineError =>
  error('fenced-member', `another member has taken the place of instance ${instanceId}`);

export class ConsumerGroup {
  private current: GroupState;
  private generation: number;
  private protocolType: string;
  private protocol: string | null;
  private leader: string | null;
  private usedBy: GroupRecord['usedBy'];
  /** Members by id, in join order. */
  private readonly members = new Map<string, Member>();
  /** Ids that were handed out but have not joined yet, with their deadlines. */
  private readonly pendingIds = new Map<string, number>();
  /** The deadline of the state `joining` or `assigning`. */
  private roundEndsAtMs = Number.POSITIVE_INFINITY;
  /** Set in a group's first rebalance, which waits for further members until its deadline. */
  private waitsForMore = false;
  private isChanged = false;
  private answers: Answer[] = [];

  /** Resumes from the stored record. Every member's session timeout starts again. */
  constructor(record: GroupRecord, nowMs: number) {
    ({ generation: this.generation, protocolType: this.protocolType } = record);
    ({ protocol: this.protocol, leader: this.leader, usedBy: this.usedBy } = record);
    for (const member of record.members) {
      this.members.set(member.id, { ...member, waitsFor: null, sessionEndsAtMs: nowMs + member.sessionTimeoutMs });
    }
    this.current = record.members.length === 0 ? 'empty' : record.assigned ? 'stable' : 'assigning';
    if (this.current === 'assigning') this.roundEndsAtMs = nowMs + this.rebalanceTimeoutMs;
  }

  get state(): GroupState {
    return this.current;
  }

  assignmentOf(memberId: string): Buffer | undefined {
    return this.members.get(memberId)?.assignment;
  }

  get record(): GroupRecord {
    const { generation, protocolType, usedBy } = this;
    if (this.members.size === 0) return { ...NO_GROUP, generation, protocolType, usedBy };
    return {
      generation,
      protocolType,
      usedBy,
      protocol: this.protocol,
      leader: this.leader,
      assigned: this.current === 'stable',
      members: [...this.members.values()].map(
        ({ waitsFor: _waits, sessionEndsAtMs: _sessionEnd, ...member }) => member,
      ),
    };
  }

  /** The next time at which `expire` has something to do. */
  get nextExpiryMs(): number {
    let next = this.roundEndsAtMs;
    for (const { waitsFor, sessionEndsAtMs } of this.members.values())
      if (waitsFor === null) next = Math.min(next, sessionEndsAtMs);
    for (const untilMs of this.pendingIds.values()) next = Math.min(next, untilMs);
    return next;
  }

  takeEffects(): Effects {
    const effects = { record: this.isChanged ? this.record : null, answers: this.answers };
    this.isChanged = false;
    this.answers = [];
    return effects;
  }

  /**
   * Returns the id under which the member will be answered. @throws TidelineError `member-id-required` with the id · `unknown-member` · `fenced-member` ·
   * `inconsistent-protocol` · `group-full` · `bad-request`
   */
  join(request: JoinRequest, nowMs: number): string {
    checkTimes(request);
    const { newMemberId, instanceId } = request;
    const memberId = request.memberId === '' && this.members.has(newMemberId) ? newMemberId : request.memberId;
    const before = this.memberOf({ memberId, instanceId });
    this.checkProtocols(request, before);
    if (before === null && memberId !== '' && !this.pendingIds.delete(memberId)) throw unknownMember(memberId);
    if (before === null && this.members.size >= MEMBERS_MAX)
      throw error('group-full', `a group has at most ${MEMBERS_MAX} members`);
    if (before === null && memberId === '' && instanceId === null && request.needsKnownId) {
      if (this.pendingIds.size >= MEMBERS_MAX) throw error('group-full', 'too many members are about to join');
      this.pendingIds.set(newMemberId, nowMs + request.sessionTimeoutMs);
      throw new TidelineError('member-id-required', 'join again with this id', { details: { memberId: newMemberId } });
    }
    this.usedBy = request.isOwn ? 'tideline' : (this.usedBy ?? 'kafka');
    const id = memberId === '' ? newMemberId : memberId;
    const member: Member = {
      id,
      instanceId,
      clientId: request.clientId,
      clientHost: request.clientHost,
      sessionTimeoutMs: request.sessionTimeoutMs,
      rebalanceTimeoutMs: request.rebalanceTimeoutMs,
      protocols: request.protocols,
      assignment: before?.assignment ?? NOTHING,
      waitsFor: 'join',
      sessionEndsAtMs: nowMs + request.sessionTimeoutMs,
    };
    if (before !== null && before.id !== id) this.replace(before, member, nowMs);
    else if (before !== null && this.needsNoRound(before, member, request.memberId === '')) {
      this.reject(before, rebalancing());
      this.members.set(id, member);
      this.answerJoin(member, nowMs);
    } else {
      if (before !== null) this.reject(before, rebalancing());
      this.members.set(id, member);
      this.protocolType = request.protocolType;
      this.beginRound(nowMs);
    }
    return id;
  }

  /** The member's answer waits until the leader has sent the assignments. @throws TidelineError `rebalancing` · as `heartbeat` */
  sync({ protocolType, protocol, assignments, ...caller }: SyncRequest, nowMs: number): void {
    const member = this.currentMember(caller);
    if (
      (protocolType !== null && protocolType !== this.protocolType) ||
      (protocol !== null && protocol !== this.protocol)
    )
      throw error('inconsistent-protocol', `the group has chosen ${this.protocol}`);
    if (this.current === 'joining') throw rebalancing();
    this.reject(member, rebalancing());
    this.members.set(member.id, { ...member, waitsFor: 'sync' });
    if (this.current === 'assigning') {
      if (member.id !== this.leader) return;
      const given = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
      for (const each of this.members.values())
        this.members.set(each.id, { ...each, assignment: given.get(each.id) ?? NOTHING });
      this.current = 'stable';
      this.roundEndsAtMs = Number.POSITIVE_INFINITY;
      this.isChanged = true;
    }
    for (const each of this.members.values()) if (each.waitsFor === 'sync') this.answerSync(each, nowMs);
  }

  /** @throws TidelineError `rebalancing`: join again · `unknown-member` · `fenced-member` · `stale-generation` */
  heartbeat(caller: MemberAt, nowMs: number): void {
    const member = this.currentMember(caller);
    this.renewSession(member, nowMs);
    if (this.current === 'joining') throw rebalancing();
  }

  /** @throws TidelineError `unknown-member` · `fenced-member` */
  leave(caller: MemberName, nowMs: number): void {
    const { memberId, instanceId } = caller;
    if (this.pendingIds.delete(memberId)) {
      this.endRoundIfComplete(nowMs);
      return;
    }
    // An administrator knows a static member by its instance alone.
    const member = memberId === '' && instanceId !== null ? this.instance(instanceId) : this.memberOf(caller);
    if (member === null) throw unknownMember(memberId === '' ? `of instance ${instanceId}` : memberId);
    this.remove(member, nowMs);
  }

  /**
   * Checks that offsets may be committed. A standalone consumer is not a member, and may commit only while the group is empty.
   * @throws TidelineError `rebalancing` · as `heartbeat`
   */
  checkCommit(caller: MemberAt, nowMs: number): void {
    if (caller.generation < 0 && caller.memberId === '' && this.members.size === 0) return;
    const member = this.currentMember(caller);
    this.renewSession(member, nowMs);
    // A member has no partitions to commit for until it receives its assignment of the new generation.
    if (this.current === 'assigning') throw rebalancing();
  }

  /** Makes the members of a stable group join again, because there are further partitions to assign. */
  rebalance(nowMs: number): void {
    if (this.current === 'stable') this.beginRound(nowMs);
  }

  /** Removes members whose sessions have expired, and ends a round whose deadline has passed. */
  expire(nowMs: number): void {
    for (const [id, untilMs] of this.pendingIds) if (untilMs <= nowMs) this.pendingIds.delete(id);
    for (const member of this.members.values())
      if (member.waitsFor === null && member.sessionEndsAtMs <= nowMs) this.remove(member, nowMs);
    if (this.roundEndsAtMs <= nowMs) this.endRound(nowMs);
    else this.endRoundIfComplete(nowMs);
  }

  private get rebalanceTimeoutMs(): number {
    let longest = 0;
    for (const member of this.members.values()) longest = Math.max(longest, member.rebalanceTimeoutMs);
    return longest;
  }

  private instance(instanceId: string): Member | null {
    for (const member of this.members.values()) if (member.instanceId === instanceId) return member;
    return null;
  }

  /** Finds a member, by its instance id if it has one. Returns null if it is unknown. @throws TidelineError `fenced-member` */
  private memberOf({ memberId, instanceId }: MemberName): Member | null {
    if (instanceId === null) return this.members.get(memberId) ?? null;
    const member = this.instance(instanceId);
    if (member !== null && memberId !== '' && member.id !== memberId) throw fenced(instanceId);
    return member;
  }

  private currentMember(caller: MemberAt): Member {
    const member = caller.memberId === '' ? null : this.memberOf(caller);
    if (member === null) throw unknownMember(caller.memberId);
    if (caller.generation === this.generation) return member;
    throw error('stale-generation', `the group is at generation ${this.generation}, not ${caller.generation}`);
  }

  private renewSession(member: Member, nowMs: number): void {
    this.members.set(member.id, { ...member, sessionEndsAtMs: nowMs + member.sessionTimeoutMs });
  }

  private checkProtocols({ protocolType, protocols }: JoinRequest, before: Member | null): void {
    const others = [...this.members.values()].filter((member) => member !== before);
    const isShared = (name: string): boolean =>
      others.every((member) => member.protocols.some((protocol) => protocol.name === name));
    if (
      protocolType !== '' &&
      protocols.length > 0 &&
      protocols.length <= PROTOCOLS_MAX &&
      (others.length === 0 || (protocolType === this.protocolType && protocols.some(({ name }) => isShared(name))))
    )
      return;
    throw error('inconsistent-protocol', 'the members of the group share out partitions in other ways');
  }

  /** A restarted static member takes its former place, and its former id is fenced. */
  private replace(before: Member, member: Member, nowMs: number): void {
    this.reject(before, fenced(before.instanceId!));
    const formerLeader = this.leader;
    // The order of the members is kept, so that the leader assigns as before.
    const members = [...this.members.values()].map((each) => (each === before ? member : each));
    this.members.clear();
    for (const each of members) this.members.set(each.id, each);
    if (this.leader === before.id) this.leader = member.id;
    if (this.current !== 'stable' || this.chooseProtocol() !== this.protocol) {
      this.beginRound(nowMs);
      return;
    }
    this.isChanged = true;
    // The answer names the former leader's id, because a member that saw itself as leader would compute a new assignment.
    this.answerJoin(member, nowMs, formerLeader!);
  }

  /** A repeated join after a lost answer needs no rebalance. A leader's rejoin requests one, unless the leader chose its own id. */
  private needsNoRound(before: Member, member: Member, hasChosenId: boolean): boolean {
    if (this.current === 'joining' || !sameProtocols(before.protocols, member.protocols)) return false;
    return this.current === 'assigning' || hasChosenId || member.id !== this.leader;
  }

  private beginRound(nowMs: number): void {
    if (this.current !== 'joining') {
      for (const member of this.members.values()) {
        if (member.waitsFor === 'sync') this.reject(member, rebalancing());
      }
      this.waitsForMore = this.current === 'empty';
      this.roundEndsAtMs = nowMs + (this.waitsForMore ? FIRST_ROUND_MS : this.rebalanceTimeoutMs);
      this.current = 'joining';
    }
    this.endRoundIfComplete(nowMs);
  }

  private endRoundIfComplete(nowMs: number): void {
    if (this.current !== 'joining' || this.waitsForMore || this.pendingIds.size > 0) return;
    for (const { waitsFor } of this.members.values()) if (waitsFor !== 'join') return;
    this.endRound(nowMs);
  }

  private endRound(nowMs: number): void {
    if (this.current === 'assigning') {
      // Members that send heartbeats but never sync are removed, or they would block the assignment.
      for (const member of this.members.values()) if (member.waitsFor === null) this.members.delete(member.id);
      this.beginRound(nowMs);
      return;
    }
    // Members that did not rejoin in time are removed. Static members may be restarting, and stay until their session timeout.
    for (const member of this.members.values()) {
      if (member.waitsFor !== 'join' && member.instanceId === null) this.members.delete(member.id);
    }
    const joined = [...this.members.values()].filter(({ waitsFor }) => waitsFor === 'join');
    this.waitsForMore = false;
    if (joined.length === 0 && this.members.size > 0) {
      this.roundEndsAtMs = nowMs + this.rebalanceTimeoutMs;
      return;
    }
    this.generation++;
    this.isChanged = true;
    this.roundEndsAtMs = Number.POSITIVE_INFINITY;
    if (joined.length === 0) {
      this.current = 'empty';
      this.protocol = this.leader = null;
      return;
    }
    this.current = 'assigning';
    this.roundEndsAtMs = nowMs + this.rebalanceTimeoutMs;
    this.protocol = this.chooseProtocol();
    if (!joined.some(({ id }) => id === this.leader)) this.leader = joined[0].id;
    for (const member of this.members.values()) this.members.set(member.id, { ...member, assignment: NOTHING });
    for (const { id } of joined) this.answerJoin(this.members.get(id)!, nowMs);
  }

  /** Returns the protocol that most members prefer among those that all support. The first member's preference breaks a tie. */
  private chooseProtocol(): string {
    const [first, ...others] = this.members.values();
    const shared = first.protocols
      .map(({ name }) => name)
      .filter((name) => others.every(({ protocols }) => protocols.some((protocol) => protocol.name === name)));
    const votes = new Map(shared.map((name) => [name, 0]));
    for (const { protocols } of this.members.values()) {
      const { name } = protocols.find((protocol) => votes.has(protocol.name))!;
      votes.set(name, votes.get(name)! + 1);
    }
    return shared.reduce((best, name) => (votes.get(name)! > votes.get(best)! ? name : best));
  }

  private remove(member: Member, nowMs: number): void {
    this.reject(member, unknownMember(member.id));
    this.members.delete(member.id);
    this.beginRound(nowMs);
  }

  /** Fails the call that the member waits for, if any. */
  private reject({ id, waitsFor }: Member, reason: TidelineError): void {
    if (waitsFor === null) return;
    this.answers.push({ memberId: id, call: waitsFor, error: reason });
    const member = this.members.get(id);
    if (member) this.members.set(id, { ...member, waitsFor: null });
  }

  private answerJoin(member: Member, nowMs: number, leader = this.leader!): void {
    const answer: Joined = {
      generation: this.generation,
      protocolType: this.protocolType,
      protocol: this.protocol!,
      leader,
      memberId: member.id,
      members: member.id === leader ? this.subscriptions() : [],
    };
    this.answers.push({ memberId: member.id, call: 'join', answer });
    this.renewSession({ ...member, waitsFor: null }, nowMs);
  }

  private subscriptions(): Joined['members'] {
    return [...this.members.values()].map(({ id, instanceId, protocols }) => ({
      id,
      instanceId,
      metadata: protocols.find(({ name }) => name === this.protocol)!.metadata,
    }));
  }

  private answerSync(member: Member, nowMs: number): void {
    const answer = { protocolType: this.protocolType, protocol: this.protocol!, assignment: member.assignment };
    this.answers.push({ memberId: member.id, call: 'sync', answer });
    this.renewSession({ ...member, waitsFor: null }, nowMs);
  }
}

const checkTimes = ({ sessionTimeoutMs, rebalanceTimeoutMs }: JoinRequest): void => {
  const { min, max } = SESSION_TIMEOUT_MS;
  if (!(sessionTimeoutMs >= min && sessionTimeoutMs <= max)) {
    throw new TidelineError('bad-request', `a member timeout (sessionTimeoutMs) is ${min} to ${max} ms`, {
      details: { parameter: 'sessionTimeoutMs' },
    });
  }
  if (rebalanceTimeoutMs > 0 && rebalanceTimeoutMs <= REBALANCE_TIMEOUT_MS_MAX) return;
  throw new TidelineError('bad-request', `a rebalance timeout is 1 to ${REBALANCE_TIMEOUT_MS_MAX} ms`, {
    details: { parameter: 'rebalanceTimeoutMs' },
  });
};

const sameProtocols = (one: readonly MemberProtocol[], other: readonly MemberProtocol[]): boolean =>
  one.length === other.length &&
  one.every(({ name, metadata }, i) => name === other[i].name && metadata.equals(other[i].metadata));
