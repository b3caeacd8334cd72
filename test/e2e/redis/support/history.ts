import { expect } from '@jest/globals';
import { History } from '../../../chaos/history.js';
import { untilTrue } from '../../../support/until-true.js';
import { checkLinearizability, type OperationInput } from '../../../support/linearizability.js';
import type { Library } from './library.js';
import { RawRedis, encodeCommand } from './raw-redis.js';

const CLIENTS = 4;
const KEYS = 9;
const PIPELINE_MAX = 3;
const READS_MIN = 200;

/** Clients that read and write a few keys, one to three commands at a time, and record the answers. */
class Load {
  readonly history = new History();
  private running = false;
  private values = 0;
  private answeredReads = 0;
  private workers: Promise<void>[] = [];

  constructor(private readonly port: number) {}

  start(): void {
    this.running = true;
    this.workers = Array.from({ length: CLIENTS }, (_, client) => this.work(client));
  }

  /** Counts reads, since a write that fails is in the history, too. */
  untilMoreOperations(): Promise<void> {
    const wanted = this.answeredReads + READS_MIN;
    return untilTrue(`${READS_MIN} more reads`, async () => this.answeredReads >= wanted);
  }

  private async work(client: number): Promise<void> {
    let redis: RawRedis | null = null;
    for (let round = client; this.running; round += 7) {
      if (redis === null || redis.closed) redis = await RawRedis.connect(this.port).catch(() => null);
      if (redis === null) continue;
      const inputs = Array.from({ length: 1 + (round % PIPELINE_MAX) }, (_, i): OperationInput =>
        (round + i) % 2 === 0 ? { kind: 'get' } : { kind: 'put', value: `v${this.values++}` },
      );
      const key = `history:${round % KEYS}`;
      const commands = inputs.map((input) =>
        encodeCommand(input.kind === 'put' ? ['SET', key, input.value] : ['GET', key]),
      );
      const invokedAt = performance.now();
      const answers = answersOf(await redis.exchange(Buffer.concat(commands)));
      const returnedAt = performance.now();
      for (const [i, input] of inputs.entries()) {
        const answer = answers[i];
        const common = { key, client, input, invokedAt };
        if (input.kind === 'put' && answer === 'OK')
          this.history.add({ ...common, output: { kind: 'done' }, returnedAt });
        else if (input.kind === 'put')
          this.history.add({ ...common, output: { kind: 'unknown' }, returnedAt: Infinity });
        else if (answer === null || answer?.startsWith('v')) {
          this.answeredReads++;
          this.history.add({ ...common, output: { kind: 'value', value: answer }, returnedAt });
        }
      }
    }
    redis?.close();
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.workers);
  }
}

/** Parses the replies to SET and GET: a status, a value, null, or an error. */
const answersOf = (text: string): (string | null)[] =>
  [...text.matchAll(/\+(.*)\r\n|\$-1\r\n|\$\d+\r\n(.*)\r\n|-(.*)\r\n/g)].map(
    ([, word, value, error]) => word ?? value ?? error ?? null,
  );

/** The clients run only around the loss of the node: the time that the checker takes grows with the square of a key's history. */
export const history: Library = {
  name: 'a history of reads and writes, pipelines among them',
  begin: async ({ first }) => {
    const load = new Load(first);
    load.start();
    await load.untilMoreOperations();
    await load.stop();
    return {
      beforeLoss: () => {
        load.start();
        return load.untilMoreOperations();
      },
      afterLoss: async () => {
        await load.untilMoreOperations();
        await load.stop();
        expect(checkLinearizability(load.history.withFewerUnknowns())).toMatchObject({ verdict: 'linearizable' });
      },
      close: () => load.stop(),
    };
  },
};
