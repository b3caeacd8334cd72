import { CONTENT_TYPE_HEADER, JSON_TYPE, TidelineError, randomBelow, randomChance, type Rng } from '#kernel';
import type { RecordInput } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { ask } from '../ask.js';
import type { OrderRead } from '../checkers/drained-reads.js';
import { oneOf } from '../swarm.js';
import type { World } from '../world.js';
import { ARTICLES, MIRROR, ORDERS, PER_ORDER, PRICES, type Order } from './pipeline.js';

/** The owner of the client's events. */
const OWNER = 760;
export const PATIENCE_MS = 5000;
const THINK_MS_MAX = 600;
const CUSTOMERS = 8;
const PARTS_MAX = 4;
/** A read makes all streams hurry, so most writes have none. */
const READ_CHANCE = 0.35;
const HEADERS = [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(JSON_TYPE) }];

export const recordOf = (key: string, value: unknown): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from(JSON.stringify(value)),
  headers: HEADERS,
});

/** Writes orders and prices through random nodes, and reads the views at the end of the streams after some of the orders. */
export class StreamClient {
  readonly reads: OrderRead[] = [];
  /** Why the last read has failed. */
  problem = '';
  isWriting = true;
  /** A scenario may turn the reads off. */
  isReading = true;
  private written = 0;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
    private readonly hasRead: () => void,
  ) {
    this.think();
  }

  private think(): void {
    const { rng } = this;
    this.world.queue.after(randomBelow(rng, THINK_MS_MAX), OWNER, () => {
      if (!this.isWriting) return;
      this.order(this.isReading && randomChance(rng, READ_CHANCE) ? oneOf(rng, [PER_ORDER, MIRROR]) : null);
      this.append(PRICES, [recordOf(`article-${randomBelow(rng, ARTICLES)}`, ++this.written)], () => undefined);
      this.think();
    });
  }

  /** Appends one or two orders. Once they are acknowledged, it reads the row of the last one in this view. */
  order(view: string | null): void {
    const { rng } = this;
    const orders = Array.from({ length: 1 + randomBelow(rng, 2) }, (): Order => {
      const order = ++this.written;
      return { id: String(order), order, parts: 1 + randomBelow(rng, PARTS_MAX) };
    });
    const records = orders.map((order) => recordOf(`customer-${randomBelow(rng, CUSTOMERS)}`, order));
    this.append(ORDERS, records, () => view !== null && this.read(view, orders.at(-1)!.order));
  }

  private read(view: string, order: number): void {
    this.ask(
      ({ reads }) => reads.get(SYSTEM_USER, view, Buffer.from(String(order)), { kind: 'default' }),
      (answer) => {
        if (answer instanceof TidelineError) return void (this.problem = answer.message);
        const { records } = JSON.parse(String(answer.entry?.value ?? '{"records":0}')) as OrderRead;
        this.reads.push({ view, order, records });
        this.hasRead();
      },
    );
  }

  private append(topic: string, records: RecordInput[], acknowledged: () => void): void {
    const options = { acks: 'quorum', idempotencyKey: `${topic}/${this.written}` } as const;
    this.ask(
      ({ writes }) => writes.append(SYSTEM_USER, topic, records, options),
      (answer) => answer instanceof TidelineError || acknowledged(),
    );
  }

  private ask<T>(run: (gateway: GatewayServices) => Promise<T>, done: (answer: T | TidelineError) => void): void {
    const asker = { world: this.world, owner: OWNER, rng: this.rng, patienceMs: PATIENCE_MS };
    ask(asker, ({ gateway }) => gateway && run(gateway), done);
  }
}
