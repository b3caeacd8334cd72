import { expect } from '@jest/globals';
import { TidelineClient, type TransactionScope } from '#client';
import { TidelineError } from '#kernel';
import { tcpTransport, type Connection, type Transport } from '#net';
import { gatewayServiceV1 } from '#wire';
import { untilTrue } from './until-true.js';

const { transact } = gatewayServiceV1;
const CALLERS = 16;

/** A client that keeps rounds going in the topic `counters`, so that its transactions of one partition join them. */
export class JoiningClient {
  client!: TidelineClient;
  /** The first key that each joined transaction has written. */
  readonly joinedKeys = new Set<string>();
  /** The gateways that have answered each transaction whose answer was lost, by idempotency key. */
  readonly gatewaysOf = new Map<string, string[]>();
  /** The results of the increments of the key `busy`. */
  readonly counts: number[] = [];
  private isLossDue = false;
  private keys = 0;

  static async connect(addresses: string[], credentials: { token?: string } = {}): Promise<JoiningClient> {
    const joining = new JoiningClient();
    const transport: Transport = {
      ...tcpTransport,
      connect: async (...args) => joining.tapped(await tcpTransport.connect(...args), args[0]),
    };
    joining.client = await TidelineClient.connect({ addresses, transport, timeoutMs: 30_000, ...credentials });
    return joining;
  }

  /** Increments one key among the rounds during the story, and expects each increment to have counted once. */
  async countDuring(story: () => Promise<unknown>): Promise<void> {
    const { client, counts } = this;
    await this.during(story, async (caller, turn) => {
      if (turn % 4 !== 0) return this.spread(caller);
      // The increment has no condition that would stop a second copy.
      const command = await client.transaction((tx) => tx.command<number>('counters', 'busy', 'incrby', [1]));
      counts.push(Number(command.result));
    });
    expect((await client.get('counters', 'busy'))?.text()).toBe(String(counts.length));
    expect(counts.toSorted((a, b) => a - b)).toEqual(counts.map((_, i) => i + 1));
  }

  /** Closes the connection in place of the next joined transaction's answer. */
  async loseAnswer(): Promise<void> {
    this.isLossDue = true;
    await untilTrue('a transaction to join a round', async () => !this.isLossDue);
  }

  /** Runs the work with new keys until it has joined a round. Returns that key, and the code of its error or null. */
  async join(prefix: string, work: (tx: TransactionScope, key: string) => unknown) {
    const last = { key: '', code: null as string | null };
    const hasJoined = async (): Promise<boolean> => {
      last.key = prefix + this.keys++;
      last.code = await this.client
        .transaction((tx) => work(tx, last.key))
        .then(
          () => null,
          ({ code }: TidelineError) => code,
        );
      return this.joinedKeys.has(last.key);
    };
    await this.during(
      () => untilTrue('a transaction to join a round', hasJoined),
      (caller) => this.spread(caller),
    );
    return last;
  }

  /** It only deletes, which a full node takes too. */
  private spread(caller: number): Promise<void> {
    return this.client.transaction((tx) =>
      ['a', 'b', 'c', 'd'].forEach((key) => tx.delete('counters', `own:${key}${caller}`)),
    );
  }

  private async during(
    story: () => Promise<unknown>,
    step: (caller: number, turn: number) => Promise<void>,
  ): Promise<void> {
    let isOver = false;
    const callers = Array.from({ length: CALLERS }, async (_, caller) => {
      for (let turn = caller; ; turn++) {
        await step(caller, turn);
        if (isOver) return;
      }
    });
    await Promise.all([...callers, story().finally(() => (isOver = true))]);
  }

  private tapped(connection: Connection, address: string): Connection {
    const send = connection.request.bind(connection);
    connection.request = (method, payload, options, done) => {
      if (method !== transact.method) return send(method, payload, options, done);
      const { request } = transact.decodeRequest(Buffer.from(payload as Uint8Array), connection.level);
      if (request.joinsRound) this.joinedKeys.add(Buffer.from(request.writes[0].record.key!).toString());
      send(method, payload, options, (error, answer) => {
        if (error === null) this.gatewaysOf.get(request.idempotencyKey!)?.push(address);
        if (error !== null || !request.joinsRound || !this.isLossDue) return done(error, answer);
        this.isLossDue = false;
        this.gatewaysOf.set(request.idempotencyKey!, [address]);
        connection.close();
        done(new TidelineError('connection-lost', 'the answer is lost', { outcome: 'unknown' }), answer);
      });
    };
    return connection;
  }
}
