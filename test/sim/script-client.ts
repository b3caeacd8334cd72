import { ByteWriter, LEVEL_OF, TidelineError, randomBelow, randomChance, type Rng } from '#kernel';
import { writeReply } from '#redis';
import { batchLogTime } from '#wire';
import { RedisSession } from '../../apps/gateway/src/redis/redis-session.js';
import type { RedisServer } from '../../apps/gateway/src/redis/redis-server.js';
import { NO_CLIENT } from '../../apps/gateway/src/redis/scripts/scripted-commands.js';
import type { ScriptPlan } from '../../apps/gateway/src/redis/scripts/transaction-job.js';
import { ask } from './ask.js';
import { THINGS, keyIn } from './place.js';
import { SCRIPTED_PREFIX, SHELVES } from './checkers/scripts.js';
import { textOfScript, type ScriptKeys } from './simulated-redis.js';
import type { World } from './world.js';

const TIMEOUT_MS = 5000;

/** A Redis client that sends scripts to one node after the other. */
export class ScriptClient {
  private readonly owner: number;
  private sent = 0;

  constructor(
    private readonly world: World,
    private readonly number: number,
    private readonly rng: Rng,
  ) {
    this.owner = 400 + number;
  }

  start(): void {
    const { queue, swarm } = this.world;
    queue.after(1 + randomBelow(this.rng, 2 * swarm.thinkMs), this.owner, () => this.send());
  }

  private send(): void {
    const { world, rng } = this;
    const { partitions } = world.swarm;
    const partition = randomBelow(rng, partitions);
    const name = `${this.number}.${this.sent++}`;
    const keyOf = (key: string, at = partition): Buffer =>
      Buffer.from(keyIn(`${SCRIPTED_PREFIX}${key}.`, at, partitions));
    const keys: ScriptKeys = {
      shelf: keyOf(SHELVES[randomBelow(rng, SHELVES.length)]),
      // Sometimes this key lies in another partition, and the script must then have no effect.
      count: keyOf('count', randomChance(rng, 0.1) ? randomBelow(rng, partitions) : partition),
      stream: keyOf('stream'),
    };
    const isForwarded = randomChance(rng, 0.5);
    const isReading = randomChance(rng, 0.3);
    const words = isReading ? [keyOf('count')] : [keys.shelf, name, keys.count, keys.stream];
    const countBefore = world.scripts.countOf(partition);
    ask(
      { world, owner: this.owner, rng, patienceMs: TIMEOUT_MS },
      ({ redis }) => redis && this.run(redis, words, isForwarded),
      (answer) => {
        if (!(answer instanceof TidelineError)) {
          if (answer.hasIdentity) world.scripts.replied(answer.reply, () => this.logTimeSpanMs(partition));
          if (isReading) world.scripts.read(partition, countBefore, answer.reply);
          else world.scripts.answered(partition, name, answer.reply);
        }
        this.start();
      },
    );
  }

  private logTimeSpanMs(partition: number): number {
    const { committed } = this.world.record(this.world.things[partition].group);
    return batchLogTime(committed.at(-1)!.bytes!) - batchLogTime(committed[0].bytes!);
  }

  /**
   * Returns the reply as the client gets it. With `isForwarded` the script is forwarded to the partition's leader.
   * Otherwise the receiving node runs it, as it does when it knows no leader.
   */
  private async run(
    redis: RedisServer,
    given: readonly (Buffer | string)[],
    isForwarded: boolean,
  ): Promise<{ readonly reply: string; readonly hasIdentity: boolean }> {
    const session = new RedisSession(0, redis, NO_CLIENT);
    const words = [textOfScript, '1', ...given].map((word) => Buffer.from(word));
    const plan = redis.commands.get('eval')!.plan(words, session) as ScriptPlan;
    const { level, topics } = redis.services;
    const hasIdentity = level.has(LEVEL_OF.scriptReceipts) && topics.nodeCount > 1 && topics.known(THINGS) !== null;
    const reply = await (isForwarded ? redis.execute(plan, session) : redis.scripts.run(plan, null, session));
    session.end();
    const writer = new ByteWriter(64);
    writeReply(writer, reply, 2);
    return { reply: writer.finish().toString('latin1'), hasIdentity };
  }
}
