import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { TidelineError } from '#kernel';
import { tcpTransport, type Connection, type Transport } from '#net';
import { gatewayServiceV1 } from '#wire';
import { untilTrue } from '../../support/until-true.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';

const { transact } = gatewayServiceV1;
const CALLERS = 16;

/** Closes the connection in place of a joined transaction's answer, once after each `loseOne`. */
class LostAnswers {
  /** The gateways that have answered each such transaction, by idempotency key. */
  readonly gatewaysOf = new Map<string, string[]>();
  private isDue = false;
  readonly transport: Transport = {
    ...tcpTransport,
    connect: async (...args) => this.tapped(await tcpTransport.connect(...args), args[0]),
  };

  async loseOne(): Promise<void> {
    this.isDue = true;
    await untilTrue('a transaction to join a round', async () => !this.isDue);
  }

  private tapped(connection: Connection, address: string): Connection {
    const send = connection.request.bind(connection);
    connection.request = (method, payload, options, done) => {
      if (method !== transact.method) return send(method, payload, options, done);
      const { request } = transact.decodeRequest(Buffer.from(payload as Uint8Array), connection.level);
      send(method, payload, options, (error, answer) => {
        if (error === null) this.gatewaysOf.get(request.idempotencyKey!)?.push(address);
        if (error !== null || !request.joinsRound || !this.isDue) return done(error, answer);
        this.isDue = false;
        this.gatewaysOf.set(request.idempotencyKey!, [address]);
        connection.close();
        done(new TidelineError('connection-lost', 'the answer is lost', { outcome: 'unknown' }), answer);
      });
    };
    return connection;
  }
}

const CHANGES: Record<string, (cluster: SeededCluster) => Promise<unknown>> = {
  'nothing else happens': async () => undefined,
  'each node is killed in turn': async (cluster) => {
    for (const [place, node] of cluster.processes.entries()) {
      await node.stop('SIGKILL');
      await cluster.ready([cluster.launch(node.name, place)]);
    }
  },
  'the topic is split': async (cluster) => {
    const words = 'topic alter counters --partitions 8 --yes'.split(' ');
    expect(await cluster.tideline(cluster.processes[0], ...words)).toMatchObject({ code: 0 });
  },
};

for (const [what, change] of Object.entries(CHANGES))
  test(
    `a joined transaction whose answer is lost takes effect once, while ${what}`,
    onSeededNodes(async (cluster) => {
      const nodes = await cluster.start({ args: ['--topics=counters:4'] });
      const lost = new LostAnswers();
      const addresses = nodes.map(({ nativeAddress }) => nativeAddress);
      const client = await TidelineClient.connect({ addresses, transport: lost.transport, timeoutMs: 30_000 });
      const counts: number[] = [];
      let isOver = false;
      // The increment has no condition that would stop a second copy.
      const count = async () => {
        const command = await client.transaction((tx) => tx.command<number>('counters', 'busy', 'incrby', [1]));
        counts.push(Number(command.result));
      };
      const spread = (caller: number) =>
        client.transaction((tx) => ['a', 'b', 'c', 'd'].forEach((key) => tx.set('counters', key + caller, '1')));
      const callers = Array.from({ length: CALLERS }, async (_, caller) => {
        for (let turn = caller; ; turn++) {
          await (turn % 4 === 0 ? count() : spread(caller));
          if (isOver) return;
        }
      });

      await lost.loseOne();
      await change(cluster);
      await lost.loseOne();
      isOver = true;
      await Promise.all(callers);

      expect([...lost.gatewaysOf.values()].some(([first, second = first]) => first !== second)).toBe(true);
      expect((await client.get('counters', 'busy'))?.text()).toBe(String(counts.length));
      expect(counts.toSorted((a, b) => a - b)).toEqual(counts.map((_, i) => i + 1));
    }),
  );
