import { abilitiesOf, checkExternalRecord, type LogTopic, type Target } from '#command-log';
import { hasCompactPolicy } from '#kernel';
import { mayGrowView } from '#maps';
import { KeyPlaces, checkPartition, isScattered } from '#view-reads';
import type { DeclaredTopics } from '#views';
import { CLEAR, conditionalBatches, decodeRecords, encodeOp, type RecordInput } from '#wire';
import type { User } from '../../access/user.js';
import { checkUnbound } from './bound-topics.js';
import { DeclaredWrites } from './declared-writes.js';
import type { HostMemory } from '../../cluster-views/host-memory.js';
import type { MisplacedKeys } from './misplaced-keys.js';
import * as rules from './record-rules.js';
import { RequestCosts } from './request-costs.js';
import type { WritePathParts } from './write-path.js';

declare const passed: unique symbol;
/** A record that has passed the rules which need only its topic's name. */
export type Allowed = RecordInput & { readonly [passed]: 'allowed' };
/** A signed record or batch that has passed all rules. The gateway's producers accept nothing else. */
export type Admitted<Written = RecordInput> = Written & { readonly [passed]: 'admitted' };

type Rule =
  | 'rights'
  | 'intake'
  | 'throughKafka'
  | 'reserved'
  | 'guards'
  | 'schema'
  | 'constraints'
  | 'view'
  | 'keys'
  | 'external'
  | 'memory';
/** False waives a rule. `readRight` asks for that right to every key, and `keys: true` for keys in any topic. `throughKafka: false` refuses a followed topic even with `--kafka-write`. */
export type Exception = Readonly<Partial<Record<Rule | 'readRight', boolean>>>;

const NONE: Exception = {};
export const EXCEPTIONS = {
  /** The gateway has made the guard, and the results reveal the entries. */
  transaction: { guards: false, readRight: true, constraints: false, throughKafka: false },
  /** The caller gives a round to the records that `unique` or `belongsTo` concern. */
  rounds: { constraints: false },
  /** The right to delete a parent covers its rows, whose deletion only frees memory. */
  cascade: { rights: false, schema: false, memory: false },
  /** A Redis command is judged when it is planned, and EXEC or a script may yet put it behind a guard. */
  plannedCommand: { reserved: false },
  /** Its rights may have ended since then, and EXEC may have added a guard. */
  executedCommand: { guards: false, schema: false },
  /** Scripts have had each command judged as a planned one, write receipts, and judge their own growth. */
  script: { throughKafka: false, rights: false, reserved: false, schema: false, memory: false },
  /** Replays and discards need the right `admin` instead, and store no entry. */
  deadLetters: { rights: false, intake: false, reserved: false, schema: false, keys: false, memory: false },
  /** An erasure needs the right `admin` instead, and only frees memory. The caller makes sure that a followed table lacks the row. */
  erasure: { rights: false, intake: false, reserved: false, schema: false, memory: false },
  /** Consumer groups go on committing, so that they can drain what fills the memory. */
  system: { memory: false },
  /** A clear only frees memory. */
  clear: { memory: false },
  /** The route that only checks records explains their misfits itself. */
  trial: { intake: false, schema: false },
} as const satisfies Record<string, Exception>;

interface AdmissionParts extends Omit<WritePathParts, 'admission' | 'producer' | 'constrained'> {
  readonly declared: DeclaredTopics;
  readonly hostMemory: HostMemory;
  readonly misplacedKeys: MisplacedKeys | undefined;
}

/**
 * The rules of every write, in their order. The topic is looked up only after the rights, so a refusal does not reveal whether it exists.
 *
 *     allow: rights, intake, reserved records, padding, schema ─► look-up ─► into: intake, level, view, keys, external topic, memory ─► signature
 *
 * `allow` refuses a topic that is known to be bound, so that no other refusal hides that reason. `into` covers one that was not known yet.
 * Both steps are synchronous, and so keep the order of writes. Where the client has chosen the partition, the placement is checked, too.
 */
export class Admission {
  /** The last rule, for a request with many commands. It may have to wait, so callers apply it to the admitted records. */
  readonly costs: RequestCosts;
  private readonly schemas: DeclaredWrites;
  private readonly places: KeyPlaces;

  constructor(private readonly parts: AdmissionParts) {
    this.schemas = new DeclaredWrites(parts.declared, parts.topics);
    this.costs = new RequestCosts(parts);
    this.places = new KeyPlaces(parts);
  }

  /** @throws TidelineError `forbidden` · `method-not-allowed` · `bad-request` · `invalid-value` */
  allow(user: User, topic: string, records: readonly RecordInput[], except = NONE): readonly Allowed[] {
    if (except.rights !== false && !user.mayWriteAnything(topic))
      for (const record of records) rules.checkRights(user, topic, record, except.readRight);
    if (this.needsUnbound(topic, except)) checkUnbound(topic, this.parts.topics.intakeOf(topic));
    if (except.reserved !== false) rules.checkNotReserved(topic, records, except.guards !== false);
    if (except.memory !== false && records.length > 1) rules.checkPadding(records);
    if (except.schema !== false) this.schemas.check(topic, records, except.constraints === false);
    return records as readonly Allowed[];
  }

  /** Returns the function that admits records to a partition as it is now. That throws `bad-request` · `storage-full` … */
  into(user: User, topic: LogTopic, partition: number, except = NONE): (record: Allowed) => Admitted {
    const check = this.rulesOf(topic, partition, except);
    return (record) => {
      check?.(record);
      return this.parts.level.withLevelFlags(user.sign(record)) as Admitted;
    };
  }

  private needsUnbound(topic: string, { intake, throughKafka }: Exception): boolean {
    return intake !== false && (throughKafka === false || !this.parts.clientLog.passesOn(topic));
  }

  /** Returns the check of one record, or null if no rule asks for the records. */
  private rulesOf(topic: LogTopic, partition: number, except: Exception): ((record: RecordInput) => void) | null {
    const { level, hostMemory } = this.parts;
    if (abilitiesOf(topic).writeRefusal !== null && this.needsUnbound(topic.name, except))
      return () => checkUnbound(topic.name, topic.intake);
    const hasOlderNodes = !level.supportsAllFeatures;
    const lacksView = except.view ?? topic.view.kind === 'none';
    const needsKeys = except.keys ?? topic.compaction?.needsKeys;
    const isExternal =
      (topic.intake !== undefined && except.intake !== false) || (except.external ?? topic.external !== undefined);
    const full = except.memory === false ? null : hostMemory.refusalOf({ topic: topic.name, partition });
    if (!hasOlderNodes && !lacksView && !needsKeys && !isExternal && full === null) return null;
    return (record) => {
      if (hasOlderNodes) level.assertKnowsRecord(record);
      if (lacksView) rules.checkUnconditional(topic.name, record);
      if (needsKeys) rules.checkHasKey(topic.name, record);
      if (isExternal) checkExternalRecord(record);
      if (full !== null && mayGrowView(record)) throw full;
    };
  }

  /** Admits the record that clears any partition, for a user who may write all of the topic. */
  admitClear(user: User, topic: LogTopic): Admitted {
    const record: RecordInput = { key: null, op: encodeOp(CLEAR, []) };
    if (this.parts.declared.constrained.has(topic.name)) this.schemas.check(topic.name, [record]);
    return this.into(user, topic, 0, EXCEPTIONS.clear)(record as Allowed);
  }

  /** Admits the records of a Kafka producer. As in Kafka, the policy `compact` asks for keys at once, even without a view. */
  admitProduced(user: User, topic: LogTopic, partition: number, records: readonly RecordInput[], id = ''): Admitted[] {
    const allowed = this.allow(user, topic.name, records, { throughKafka: false });
    this.parts.misplacedKeys?.checkProduced(topic, partition, records, id);
    this.schemas.checkPlaces(topic, partition, records);
    return allowed.map(this.into(user, topic, partition, hasCompactPolicy(topic.configs) ? { keys: true } : NONE));
  }

  /** Admits a batch that a native client has encoded and signed. It is decoded only if a rule asks for its records. */
  async admitBatch(user: User, target: Target, batch: Buffer, needsView: boolean): Promise<Admitted<Buffer>> {
    const { topics, limits, misplacedKeys } = this.parts;
    const { topic: name, partition } = target;
    const isCostly = rules.checkEncoded(user, name, batch, limits);
    if (!user.mayWriteAnything(name)) this.allow(user, name, decodeRecords(batch), { reserved: false, schema: false });
    if (this.needsUnbound(name, NONE)) checkUnbound(name, topics.intakeOf(name));
    rules.checkNativeSender(batch);
    this.schemas.checkBatch(target, batch);
    const topic = await (needsView ? topics.view(name) : topics.topic(name));
    checkPartition(topic, partition);
    if (isScattered(topic)) await this.places.assertIn(topic, partition, decodeRecords(batch));
    else misplacedKeys?.checkBatch(topic, partition, batch);
    const view = topic.view.kind === 'none' && conditionalBatches(batch, false).range !== null;
    // An external log decodes the batch anyway, and its refusal fails no other writer.
    const check = this.rulesOf(topic, partition, { view, external: false });
    if (check !== null) decodeRecords(batch).forEach(check);
    const records = isCostly && topic.view.kind !== 'none' ? decodeRecords(batch) : [];
    const checking = this.costs.checkInOrder({ topic: name, partition, records });
    if (checking !== null) await checking;
    return batch as Admitted<Buffer>;
  }

  /** Checks a native client's batch against the topic's schemas, and admits nothing. Returns false if there are none. */
  checkAhead(user: User, topic: string, batch: Buffer): boolean {
    rules.checkEncoded(user, topic, batch, this.parts.limits);
    return this.schemas.checkAhead(topic, batch);
  }
}
