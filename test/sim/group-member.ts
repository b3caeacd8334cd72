import { TidelineError, randomBelow, type Rng } from '#kernel';
import type { GroupAssignment } from '#wire';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { ask } from './ask.js';
import type { ConsumerGroupChecker } from './checkers/consumer-groups.js';
import { THINGS } from './place.js';
import type { World } from './world.js';

const GROUP = 'workers';
const TIMEOUT_MS = 1500;
const THINK_MS = 120;
const TIMES = { sessionTimeoutMs: 2000, rebalanceTimeoutMs: 2000, startsAtEnd: false, effects: false };

/** A member of a consumer group. It commits through random gateways, and sometimes falls silent. */
export class GroupMember {
  private readonly name: string;
  private readonly owner: number;
  private generation = 0;
  private partitions: GroupAssignment['partitions'] = [];

  constructor(
    private readonly world: World,
    private readonly number: number,
    private readonly rng: Rng,
    private readonly checker: ConsumerGroupChecker,
  ) {
    this.name = `member ${number}`;
    this.owner = 300 + number;
  }

  start(): void {
    this.later(THINK_MS, () => this.join());
    if (this.number === 1) this.pollOffsets();
  }

  /** Polls the committed offsets. Only the first member does so. */
  private pollOffsets(): void {
    this.ask(
      (gateway) => gateway.groups.store.offsets(GROUP),
      (answer) => {
        if (!(answer instanceof TidelineError)) this.checker.reads(answer);
        this.later(THINK_MS, () => this.pollOffsets());
      },
    );
  }

  private later(msMax: number, task: () => void): void {
    this.world.queue.after(1 + randomBelow(this.rng, msMax), this.owner, task);
  }

  private ask<T>(run: (gateway: GatewayServices) => Promise<T>, done: (answer: T | TidelineError) => void): void {
    const { world, owner, rng } = this;
    ask({ world, owner, rng, patienceMs: TIMEOUT_MS }, ({ gateway }) => gateway && run(gateway), done);
  }

  private join(): void {
    const joined = this.checker.joins(this.name);
    const request = { group: GROUP, member: this.name, clientId: '', clientHost: '', topics: [THINGS], ...TIMES };
    this.ask(
      async (gateway) => (await gateway.groups.membersOf(SYSTEM_USER, GROUP)).join(request),
      (answer) => {
        if (answer instanceof TidelineError) {
          this.later(THINK_MS, () => this.join());
          return;
        }
        joined(answer);
        ({ generation: this.generation, partitions: this.partitions } = answer);
        this.work();
      },
    );
  }

  /** Leaves the group, which rebalances, and joins again later. */
  private leave(): void {
    this.ask(
      async (gateway) =>
        (await gateway.groups.membersOf(SYSTEM_USER, GROUP)).leave({ group: GROUP, member: this.name }),
      () => this.later(THINK_MS, () => this.join()),
    );
  }

  private work(): void {
    if (randomBelow(this.rng, 30) === 0) {
      this.leave();
      return;
    }
    // A silent member's session expires without its knowledge.
    const pauseMs = randomBelow(this.rng, 100) === 0 ? 3 * TIMES.sessionTimeoutMs : THINK_MS;
    this.later(pauseMs, () => {
      const identity = { group: GROUP, member: this.name, generation: this.generation };
      const mayCommit = this.partitions.length > 0 && randomBelow(this.rng, 3) > 0;
      const { partition } = this.partitions[randomBelow(this.rng, Math.max(1, this.partitions.length))] ?? {};
      const offset = this.world.queue.events * 100 + this.number;
      const committed = mayCommit
        ? this.checker.commitsOffset(this.name, partition!, { generation: this.generation, offset })
        : () => undefined;
      this.ask(
        async (gateway) => {
          const members = await gateway.groups.membersOf(SYSTEM_USER, GROUP);
          if (!mayCommit) return members.heartbeat(identity);
          return members.commit({ ...identity, offsets: [{ topic: THINGS, partition: partition!, offset }] });
        },
        (answer) => {
          if (!(answer instanceof TidelineError)) committed();
          if (answer instanceof TidelineError && !answer.retriable) this.join();
          else this.work();
        },
      );
    });
  }
}
