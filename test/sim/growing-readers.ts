import { TidelineError, asOffset, pause, randomBelow, type Rng } from '#kernel';
import type { GroupAssignment } from '#wire';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import type { StreamPosition } from '../../apps/gateway/src/service/streams/stream-position.js';
import { ask } from './ask.js';
import { KeyOrderChecker } from './checkers/key-order.js';
import { GROWING } from './checkers/splits.js';
import { must } from './violation.js';
import type { World } from './world.js';

const [TAIL_OWNER, MEMBER_OWNER] = [710, 711];
const PATIENCE_MS = 2000;
/** The readers are slower than the writers at times, so that they have records of a parent left when its children appear. */
const THINK_MS_MAX = 300;
const RECORDS_AT_ONCE_MAX = 24;
const CATCH_UP_MS = 120_000;
const MEMBER = { group: 'growing-readers', member: 'reader' };
const JOIN = {
  clientId: '',
  clientHost: '',
  topics: [GROWING],
  sessionTimeoutMs: 4000,
  rebalanceTimeoutMs: 2000,
  startsAtEnd: false,
  effects: false,
};
const TAIL = { topic: GROWING, partition: null, key: null, keyPrefix: null, type: null, contains: null, where: null };

/** A tail of the whole growing topic, and the one member of a group that consumes it. Both change their gateway all the time. */
export class GrowingReaders {
  private readonly tailed = new KeyOrderChecker('the tail', false);
  private readonly consumed = new KeyOrderChecker('the group', true);
  private position: StreamPosition | null = null;
  /** A group without a position is promised no order. */
  hasCommitted = false;
  private isOver = false;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {
    this.tail();
    this.join();
  }

  /** Sends a request after a pause. Its answer is null if it has failed. */
  private ask<T>(owner: number, run: (gateway: GatewayServices) => Promise<T>, done: (answer: T | null) => void): void {
    const { world, rng } = this;
    if (this.isOver) return;
    world.queue.after(1 + randomBelow(rng, THINK_MS_MAX), owner, () =>
      ask(
        { world, owner, rng, patienceMs: PATIENCE_MS },
        ({ gateway }) => gateway && run(gateway),
        (answer) => done(answer instanceof TidelineError ? null : answer),
      ),
    );
  }

  private tail(): void {
    const { position: after } = this;
    const limit = 1 + randomBelow(this.rng, RECORDS_AT_ONCE_MAX);
    this.ask(
      TAIL_OWNER,
      async (gateway) => {
        const stream = await gateway.tail(SYSTEM_USER, { ...TAIL, start: { kind: 'earliest' }, after });
        void pause(gateway.time.scheduler, THINK_MS_MAX).then(() => stream.end(null));
        const records = [];
        for await (const { record } of stream) if (records.push(record) === limit) break;
        return { records, position: new Map(stream.position) };
      },
      (answer) => {
        for (const record of answer?.records ?? []) this.tailed.got(record);
        this.position = answer?.position ?? after;
        this.tail();
      },
    );
  }

  private join(): void {
    this.ask(
      MEMBER_OWNER,
      async ({ groups }) => (await groups.membersOf(SYSTEM_USER, MEMBER.group)).join({ ...MEMBER, ...JOIN }),
      (assignment) => (assignment === null ? this.join() : this.consume(assignment)),
    );
  }

  /** Reads a page of each partition, the children first, and commits. After any failure the member joins again. */
  private consume({ generation, partitions }: Pick<GroupAssignment, 'generation' | 'partitions'>): void {
    const page = { limit: 1 + randomBelow(this.rng, RECORDS_AT_ONCE_MAX), maxBytes: 65_536, waitMs: 0 };
    this.ask(
      MEMBER_OWNER,
      ({ records }) =>
        Promise.all(
          partitions.map(({ topic, partition, offset }) =>
            records.read(SYSTEM_USER, { topic, partition }, { kind: 'offset', offset: asOffset(offset ?? 0) }, page),
          ),
        ),
      (pages) => {
        if (pages === null) return this.join();
        for (const record of pages.toReversed().flatMap(({ records }) => records)) this.consumed.got(record);
        const offsets = partitions.map((each, i) => ({ ...each, offset: pages[i].nextOffset }));
        this.ask(
          MEMBER_OWNER,
          async ({ groups }) => {
            const members = await groups.membersOf(SYSTEM_USER, MEMBER.group);
            await members.commit({ ...MEMBER, generation, offsets });
            this.hasCommitted ||= offsets.length > 0;
            await members.heartbeat({ ...MEMBER, generation });
            return true;
          },
          (isMember) => (isMember ? this.consume({ generation, partitions: offsets }) : this.join()),
        );
      },
    );
  }

  /** Waits until both readers have this many records of each key, and stops them. The faults and the writes must be over. */
  end(counts: ReadonlyMap<string, number>): void {
    const lack = (): string | null => this.tailed.lack(counts) ?? this.consumed.lack(counts);
    must(
      this.world.runUntil(() => lack() === null, CATCH_UP_MS),
      60,
      () => lack()!,
    );
    this.isOver = true;
  }
}
