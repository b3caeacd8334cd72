import type { ProducerAt } from '#groups';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { LastSentOffsetsChecker, type Sending } from '../checkers/last-sent-offsets.js';
import type { Script } from '../run.js';
import { oneOf } from '../swarm.js';
import { PAYMENTS } from '../transactions/topics.js';
import type { Transactions } from '../transactions/transactions.js';
import { coordinatorOf, restart } from './transaction-stalls.js';
import { TRANSACTION_STEPS } from './transactions.js';

const BOTH = [0, 1];
const TIMEOUT_MS = 600_000;
/** Long enough for a snapshot of the groups topic, and for an election. */
const REST_MS = 2000;
const RANDOM_STEPS = 30;

/** A step of a transaction names its producer after the colon. */
const SEQUENCES = [
  'send:a send:b commit:b failover commit:a',
  'send:a failover send:b commit:a commit:b',
  'send:a send:b abort:b outage commit:a',
  'send:a reset outage send:b commit:a abort:b',
  'send:a plain send:a commit:a',
  'send:a round commit:a',
  'plain send:a forget commit:a',
  'plain send:a remove commit:a',
];
const STEPS = [...SEQUENCES.join(' ').split(' '), 'send:c', 'send:c', 'commit:c'];

/** Takes the steps on a new group, and checks its offsets after each. `choose` gives the partitions of a step. */
const play = (run: Transactions, group: string, steps: readonly string[], choose: () => readonly number[]): void => {
  const { world, caller } = run;
  const ask = <T>(request: (gateway: GatewayServices) => Promise<T>): T =>
    run.finish(`a step of group ${group}`, caller.retried(request));
  const checker = new LastSentOffsetsChecker();
  const open = new Map<string, { readonly producer: ProducerAt; readonly sendings: Sending[] }>();
  const { id: topicId } = ask(({ topics }) => topics.topic(PAYMENTS));
  const exists = (): boolean => ask(({ groups }) => groups.store.read(group)).version > 0;
  for (const [i, step] of steps.entries()) {
    const [name, id] = step.split(':');
    const [offset, partitions] = [1000 - i, choose()];
    const offsets = partitions.map((partition) => ({ topic: PAYMENTS, topicId, partition, offset, metadata: '' }));
    const committed = (own: Partial<Sending> = {}): void =>
      void checker.sent({ partitions, offset, isCommitted: true, ...own });
    const end = (commits: boolean): void => {
      const own = open.get(id);
      if (own === undefined) return;
      open.delete(id);
      ask(({ transactions }) => transactions.producers.end({ ...own.producer, commits }));
      for (const sending of own.sendings) sending.isCommitted = commits;
    };
    const fail = (machines: typeof world.machines): void => {
      world.run(REST_MS);
      restart(machines);
      coordinatorOf(run);
      world.run(REST_MS);
    };
    const actions: Readonly<Record<string, () => void>> = {
      send() {
        if (!open.has(id)) {
          const named = { transactionalId: `${group}-${id}`, timeoutMs: TIMEOUT_MS };
          const epoch = ask(({ transactions }) => transactions.producers.initProducer(named));
          open.set(id, { producer: { ...named, ...epoch }, sendings: [] });
        }
        const { producer, sendings } = open.get(id)!;
        const request = { ...producer, group, offsets, member: null, addsGroup: true };
        ask(({ transactions }) => transactions.producers.commitOffsets(request));
        sendings.push(checker.sent({ partitions, offset, isCommitted: false }));
      },
      commit: () => end(true),
      abort: () => end(false),
      plain() {
        const nobody = { memberId: '', instanceId: null, generation: -1 };
        ask(({ groups }) => groups.coordinator!.commit(group, nobody, offsets));
        committed();
      },
      reset() {
        ask(({ groups }) => groups.reset(SYSTEM_USER, group, offsets));
        committed();
      },
      round() {
        const consumed = { group, topic: PAYMENTS, partition: 0, offset: 1 };
        const request = { conditions: [], writes: [], consumed, idempotencyKey: `${group}-${i}`, retryForMs: null };
        const { isSkipped } = ask(({ transactor }) => transactor.run(SYSTEM_USER, request));
        if (!isSkipped) committed({ partitions: [0], offset: 2 });
      },
      forget() {
        if (!exists()) return;
        ask(({ groups }) => groups.forget(SYSTEM_USER, group, offsets));
        committed({ offset: null });
      },
      remove() {
        if (!exists()) return;
        ask(({ groups }) => groups.remove(SYSTEM_USER, group));
        committed({ partitions: BOTH, offset: null });
      },
      failover: () => fail([coordinatorOf(run)]),
      outage: () => fail(world.machines),
    };
    actions[name]();
    const stored = ask(({ groups }) => groups.store.offsets(group));
    for (const partition of BOTH) checker.check(partition, stored, steps.slice(0, i + 1).join(' '));
  }
};

/** Transactions end in another order than they have sent their offsets, with other changes of their group and restarts in between. */
export const TRANSACTION_ORDER: Script = {
  swarm: TRANSACTION_STEPS.swarm,
  play(world) {
    const run = world.transactions!;
    run.serves();
    run.isIdle = true;
    for (const [i, sequence] of SEQUENCES.entries()) play(run, `order-${i}`, sequence.split(' '), () => BOTH);
    const steps = Array.from({ length: RANDOM_STEPS }, () => oneOf(world.rng, STEPS));
    play(run, 'order-random', steps, () => oneOf(world.rng, [[0], [1], BOTH]));
    run.isIdle = false;
  },
};
