import { asOffset, randomBelow, randomChance, type Offset, type Rng } from '#kernel';
import type { Target } from '#command-log';
import { LINEARIZABLE } from '#view-reads';
import { batchLastOffset, batchFirstOffset, forEachBatch } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { RecordPage } from '../../../apps/gateway/src/service/records/record-reader.js';
import { isShown } from '../checkers/transaction-logs.js';
import { oneOf } from '../swarm.js';
import { must } from '../violation.js';
import { COPIERS } from './applications.js';
import { Caller, orNull } from './caller.js';
import { BALANCES, ACCOUNTS } from './topics.js';
import type { Transactions } from './transactions.js';
import { VAULTS, WALLETS } from './transfer-views.js';

const THINK_MS_MAX = 200;
const PAGE = { limit: 12, maxBytes: 4096, waitMs: 0 };
/** Reads of the view ask for one of this many last keys. */
const RECENT_KEYS = 6;

/** Reads logs, the view and the group's offsets through all gateways, and writes outside transactions in between. */
export class TransactionReader {
  gets = 0;
  backups = 0;
  /** The values in `balances` whose writes have been acknowledged. */
  private readonly acknowledged = new Set<string>();
  private puts = 0;

  constructor(
    private readonly run: Transactions,
    private readonly rng: Rng,
  ) {}

  /** Reads of the view may wait behind open transactions, so they have a loop of their own. */
  start(owner: number): void {
    const { run, rng } = this;
    const loop = async (acts: readonly ((caller: Caller) => Promise<unknown>)[]): Promise<void> => {
      const caller = new Caller(run.world, owner, rng);
      while (!run.isOver) {
        await caller.sleep(THINK_MS_MAX);
        if (run.topics.exist) await oneOf(rng, acts).call(this, caller).catch(orNull);
      }
    };
    void loop([this.readLog, this.readLog, this.readLog, this.readOffsets, this.backUp]);
    void loop([this.get, this.get, this.get, this.put]);
  }

  acknowledge(values: readonly string[]): void {
    for (const value of values) this.acknowledged.add(value);
  }

  /** Reads a page through any gateway, and checks it. */
  async page(caller: Caller, { topic, partition }: Target, from: Offset, waitMs = 0): Promise<RecordPage> {
    const { topics, logs, whole } = this.run;
    const page = await caller.any(({ records }) =>
      records.read(SYSTEM_USER, { topic, partition }, { kind: 'offset', offset: from }, { ...PAGE, waitMs }),
    );
    for (const { value } of page.records) whole.saw('a reader of records', String(value), 76);
    const offsets = page.records.map(({ offset }) => offset);
    logs.read(topics.groupsOf(topic)[partition], from, page.nextOffset, offsets);
    return page;
  }

  /** Returns a partition, and the offset of one of its batches, often the last. */
  private place(): { readonly target: Target; readonly from: Offset } {
    const { rng, run } = this;
    // The model of the logs knows no failed conditions, which `accounts` and the topics of transfers have.
    const topic = oneOf(
      rng,
      run.topics.names.filter((name) => ![ACCOUNTS, WALLETS, VAULTS].includes(name)),
    );
    const partition = randomBelow(rng, run.topics.countOf(topic));
    const { committed } = run.world.record(run.topics.groupsOf(topic)[partition]);
    const entry = committed.at(randomChance(rng, 0.5) ? -1 : randomBelow(rng, Math.max(1, committed.length)));
    return { target: { topic, partition }, from: entry?.firstOffset ?? asOffset(1) };
  }

  private readLog(caller: Caller): Promise<unknown> {
    const { target, from } = this.place();
    return this.page(caller, target, from, randomBelow(this.rng, THINK_MS_MAX));
  }

  private async readOffsets(caller: Caller): Promise<void> {
    const offsets = await caller.any(({ groups }) => groups.store.offsets(COPIERS));
    for (const { metadata } of offsets) this.run.whole.saw('a reader of offsets', metadata, 75);
  }

  /** A backup gets the batches as they are stored, the open and aborted ones too, so that a restored log can still decide them. */
  private async backUp(caller: Caller): Promise<void> {
    const { world, topics } = this.run;
    const { target, from } = this.place();
    const log = world.record(topics.groupsOf(target.topic)[target.partition]);
    const { batches } = await caller.any(async (gateway) => {
      const { commandLog } = world.machines.find((machine) => machine.gateway === gateway)!;
      return commandLog!.ports.backups!.readLog({ group: log.id, from, maxBytes: PAGE.maxBytes });
    });
    forEachBatch(batches, (at, length) => {
      const { bytes } = log.committed[log.indexOf(batchFirstOffset(batches, at))];
      const isStored = batches.subarray(at, at + length).equals(bytes!);
      must(isStored, 75, () => `a backup of group ${log.id} gets another batch before ${batchLastOffset(batches, at)}`);
    });
    if (batches.length > 0) this.backups++;
  }

  /** Writes a key outside any transaction, perhaps behind an open one. */
  private async put(caller: Caller): Promise<void> {
    const key = Buffer.from(`plain-${this.puts++}`);
    const entry = { value: key, contentType: null, ttlMs: null, condition: null };
    const options = { acks: 'quorum', idempotencyKey: null } as const;
    await caller.any(({ writes }) => writes.put(SYSTEM_USER, BALANCES, key, entry, options));
    this.acknowledged.add(String(key));
  }

  /** Each key of `balances` is written once, with itself as value. */
  private async get(caller: Caller): Promise<void> {
    const { rng, run } = this;
    const stored = run.logs.recordsOf(oneOf(rng, run.topics.groupsOf(BALANCES)));
    const record = stored.at(-1 - randomBelow(rng, RECENT_KEYS));
    if (record === undefined) return;
    const { key } = record;
    const isFresh = randomChance(rng, 0.7);
    const isOwed = isFresh && this.acknowledged.has(key);
    const { entry } = await caller.any(({ reads }) =>
      reads.get(SYSTEM_USER, BALANCES, Buffer.from(key), isFresh ? LINEARIZABLE : { kind: 'stale' }),
    );
    this.gets++;
    must(entry !== null || !isOwed, 75, () => `a linearizable read misses ${key}, which is acknowledged`);
    if (entry === null) return;
    run.whole.saw('a reader of the view', key, 76);
    if (isFresh) this.acknowledged.add(key);
  }

  /** Checks that the view has exactly the committed records. No transaction may be open. */
  async checkView(caller: Caller): Promise<void> {
    const { topics, logs } = this.run;
    const stored = topics.groupsOf(BALANCES).flatMap((group) => logs.recordsOf(group));
    const keys = stored.map(({ key }) => Buffer.from(key));
    const found = await caller.retried(({ reads }) =>
      Promise.all(keys.map((key) => reads.get(SYSTEM_USER, BALANCES, key, LINEARIZABLE))),
    );
    const wrong = stored.find((record, i) => isShown(record) !== (found[i].entry !== null));
    must(wrong === undefined, 76, () => `the view is wrong about ${JSON.stringify(wrong)}`);
  }
}
