import { TidelineError, randomBelow, type Rng } from '#kernel';
import type { RecordInput } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { ask } from '../ask.js';
import { EPOCH_MS } from '../machine.js';
import { oneOf } from '../swarm.js';
import type { World } from '../world.js';
import { STEP_MS, type Tap } from './chain-streams.js';
import { recordOf } from './stream-client.js';

/** The owner of the producers' events. */
const OWNER = 761;
const PATIENCE_MS = 5000;
const RETRY_MS = 100;
/** No fault sets the clocks back by as much. */
export const HISTORY_AGE_MS = 7 * 24 * 3_600_000;
const USERS = 6;
const DEVICES = 12;
const BATCH_RECORDS_MAX = 24;
const THINK_MS_MAX = { history: 150, live: 400 };
/** A live event counts between its timestamp and its log time. If its timestamp is a little ahead, it counts exactly at its log time. */
const AHEAD_MS = 120_000;

/** A client soon finds out which nodes are down, and does not spend its patience on them. */
export const askerIn = (world: World, rng: Rng): Parameters<typeof ask>[0] => {
  const machine = oneOf(rng, world.up.length > 0 ? world.up : world.machines);
  return { world, owner: OWNER, rng, patienceMs: PATIENCE_MS, machine };
};

/** Writes one first topic through random nodes. It repeats each append until that is acknowledged, so every partition is in order. */
export class ChainProducer {
  /** The id of the last event that was acknowledged. */
  acknowledged = 0;
  isBusy = false;
  /** Why the last append has failed; empty if it has not. */
  problem = '';
  private written = 0;
  lastTimestamp = EPOCH_MS - HISTORY_AGE_MS;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
    private readonly topic: string,
  ) {}

  /** Appends old events with timestamps after `from`, until they have reached `end`. Two of them are at most `stepsMax` steps apart. */
  writeHistory([from, end]: readonly [number, number], stepsMax: number, done: () => void): void {
    const { rng } = this;
    this.lastTimestamp = from;
    const next = (): void => {
      this.isBusy = false;
      if (this.lastTimestamp >= end) return done();
      const records = Array.from({ length: 1 + randomBelow(rng, BATCH_RECORDS_MAX) }, () =>
        this.recordAt((this.lastTimestamp += STEP_MS * (1 + randomBelow(rng, stepsMax)))),
      );
      this.append(records, () => this.think('history', next));
    };
    next();
  }

  /** Appends events of the present while `goesOn` returns true. It is called after each acknowledgement. */
  writeLive(goesOn: () => boolean): void {
    this.append([this.recordAt(Math.floor(EPOCH_MS + this.world.queue.now + AHEAD_MS))], () => {
      if (goesOn()) this.think('live', () => this.writeLive(goesOn));
      else this.isBusy = false;
    });
  }

  private think(phase: keyof typeof THINK_MS_MAX, next: () => void): void {
    this.world.queue.after(randomBelow(this.rng, THINK_MS_MAX[phase]), OWNER, next);
  }

  private recordAt(timestamp: number): RecordInput {
    const { rng, topic } = this;
    const tap: Tap = { id: ++this.written, user: `user-${randomBelow(rng, USERS)}`, topic };
    return { ...recordOf(`device-${randomBelow(rng, DEVICES)}`, tap), timestamp };
  }

  private append(records: RecordInput[], acknowledged: () => void): void {
    const { world, rng, topic, written } = this;
    const options = { acks: 'quorum', idempotencyKey: `${topic}/${written}` } as const;
    this.isBusy = true;
    ask(
      askerIn(world, rng),
      ({ gateway }) => gateway && gateway.writes.append(SYSTEM_USER, topic, records, options),
      (answer) => {
        this.problem = answer instanceof TidelineError ? answer.message : '';
        if (answer instanceof TidelineError)
          return void world.queue.after(RETRY_MS, OWNER, () => this.append(records, acknowledged));
        this.acknowledged = written;
        acknowledged();
      },
    );
  }
}
