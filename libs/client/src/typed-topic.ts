import { TidelineError } from '#kernel';
import type { ItemStream } from '#net';
import { parsedValue, schemaOf } from '#views';
import type { DeclaredTopic, EventTopic, OutputOf, ValueTopic } from '#views';
import type { AppendOptions, AppendedRange, SetOptions, TransactionResult, Written } from './client-requests.js';
import type { DeleteManyOptions, DeletedMany } from './delete-many.js';
import type { ConsumeOptions, ConsumedRecord } from './group-consumer.js';
import { withoutRetries } from './handler-failures.js';
import type { TailOptions, TailRecord } from './record-tail.js';
import type { KeyRounds } from './rounds/key-rounds.js';
import { update, type Change, type UpdateOptions, type Updated } from './rounds/update.js';
import type { TidelineClient } from './tideline-client.js';
import { decodeRecord, encodeRecord, encodeTransaction, encodeValue, filterOf } from './topic-records.js';
import type { EventOf, EventTypeOf, RecordOf, TopicTransaction, WritableOf } from './topic-records.js';
import { TypedView, type ViewClient } from './typed-view.js';

export interface TypeFilter<Types> {
  /** The types of the events that are delivered. Default: all that the topic declares. */
  readonly types?: readonly Types[];
}

type TypedTailOptions = Omit<TailOptions, 'raw' | 'effects'>;
type TypedConsumeOptions = Omit<ConsumeOptions, 'effects'>;
type TopicClient = ViewClient &
  Pick<TidelineClient, 'append' | 'transaction' | 'tail' | 'consume'> &
  Partial<Pick<TidelineClient, 'deleteMany'>>;

/** @throws TidelineError `bad-option` */
export const checkTypes = (topic: DeclaredTopic, { types }: TypeFilter<string> = {}): void => {
  if (types === undefined) return;
  if (topic.kind === 'values' || !Array.isArray(types) || types.length === 0)
    throw new TidelineError('bad-option', `types is a list of the events that topic ${topic.name} declares`);
  const unknown = types.find((type: string) => schemaOf(topic, type) === undefined);
  if (unknown !== undefined)
    throw new TidelineError('bad-option', `topic ${topic.name} declares no event ${JSON.stringify(unknown)}`);
};

/** A value may have been written by a command, such as Redis's `SET … NX`. Its readers then need the command's result. */
const needsEffects = (topic: DeclaredTopic): boolean => topic.kind === 'values';

const tailOf = <Topic extends DeclaredTopic>(
  client: TopicClient,
  topic: Topic,
  options: TypedTailOptions & TypeFilter<string>,
): ItemStream<RecordOf<Topic>> => {
  checkTypes(topic, options);
  const isWanted = filterOf(topic, options.types);
  return client
    .tail(topic.name, { ...options, raw: false, effects: needsEffects(topic) })
    .flatMapItems((record) => (isWanted(record) ? [decodeRecord(topic, record)] : []));
};

const consumeOf = async <Topic extends DeclaredTopic>(
  client: TopicClient,
  topic: Topic,
  options: TypedConsumeOptions & TypeFilter<string>,
  handler: (record: never, context: ConsumedRecord) => unknown,
): Promise<void> => {
  checkTypes(topic, options);
  if (typeof handler !== 'function') throw new TidelineError('bad-option', 'consume takes ({ group }, handler)');
  const decoded = (record: TailRecord): RecordOf<Topic> => {
    try {
      return decodeRecord(topic, record);
    } catch (error) {
      throw withoutRetries(error as Error);
    }
  };
  const isWanted = filterOf(topic, options.types);
  await client.consume(topic.name, { ...options, effects: needsEffects(topic) }, (record, context) =>
    isWanted(record) ? handler(decoded(record) as never, context) : undefined,
  );
};

/** A declared topic of values. Writes are validated and reads are parsed; both fail with `invalid-value`, which names key and field. */
export class TypedValues<Topic extends ValueTopic> extends TypedView<
  OutputOf<Topic['value']>,
  WritableOf<Topic['value']>
> {
  constructor(
    protected override readonly client: TopicClient,
    private readonly topic: Topic,
    private readonly rounds: KeyRounds,
  ) {
    super(client, topic.name, (entry) => parsedValue(topic, { key: entry.key, type: null }, entry.value), topic.unique);
  }

  /** Validates the value, and sets the key's entry. Errors: as the client's `set` · `invalid-value` */
  override async set(key: string, value: WritableOf<Topic['value']>, options?: SetOptions): Promise<Written> {
    return await this.client.set(this.name, key, encodeValue(this.topic, { key, type: null }, value).stored, options);
  }

  /**
   * Replaces the key's value with what `change` makes of it, atomically. `change` gets null for a missing entry. It returns the next value,
   * null to delete the entry, or undefined to leave it; or it throws, and the call rejects with that error. It is synchronous and may run
   * more than once. Calls for one key share a write, and have the limits of `decide`.
   *
   * Stored fields that the schema does not know are kept, at any depth, unless the topic's `upgrade` reads or removes them. An element of an
   * array keeps its own if it is returned, spread or unchanged, or has the same `id`. If another element resembles it instead, the call is
   * refused. `set` replaces the whole value.
   * Errors: as `set` · `timeout` (outcome `rejected`: other processes have kept changing the key)
   */
  update(key: string, change: Change<Topic>, options: UpdateOptions = {}): Promise<Updated<Topic>> {
    return update(this.rounds, { topic: this.topic, key }, change, options);
  }

  /**
   * Deletes any number of entries that match `where`, and does to the rows below them what their `onDelete` says.
   *
   *     const { deleted } = await client.topic(tenants).deleteMany({ where: { $key: 'acme' } });
   *
   * - The node works in steps of about 1,000 rows, from the lowest rows up. Each step is a transaction, so no row is ever without its parent.
   *   The whole is no transaction, and does not join one: a call within a transaction causes a process warning. After a failure some rows are gone, and the same call deletes the rest.
   * - A step takes only rows that still match, or still belong to a match. An entry that stops matching stays, without the rows that earlier
   *   steps have deleted. An entry that begins to match during the call may stay too.
   * - A row with `onDelete: 'refuse'` that would remain refuses the call before the first step. If it is written later, it ends the call there.
   * - `where` needs no index. Without one, the node reads the whole topic. A missing or empty `where` is refused; `all: true` deletes everything.
   * - The user needs the rights to read and write every key that the query could have, which `prefix` or `$key` confine. As for `del`, that
   *   covers the rows below.
   * - The call takes as long as it needs, and goes on at another node after a failover. It gives up after `timeoutMs` of failures.
   *
   * Errors: `bad-request` · `forbidden` · `missing-parent` (a row refuses) · `request-too-large` (more than 4,096 rows name each other in a
   * circle, or a chain has more than 20,000) · `unsupported-version` · as a transaction. Once a step has committed, the outcome is `unknown`.
   */
  deleteMany(options: DeleteManyOptions<OutputOf<Topic['value']>>): Promise<DeletedMany> {
    return this.client.deleteMany!(this.name, options as DeleteManyOptions);
  }

  /** Applies puts and deletions in one partition atomically, if all conditions hold. Errors: as the client's `transaction` */
  async transaction(transaction: TopicTransaction<Topic>): Promise<TransactionResult> {
    return await this.client.transaction(this.name, encodeTransaction(this.topic, transaction));
  }

  /** Streams puts and deletions like the client's `tail`. A record that does not fit ends the stream with `invalid-value`. */
  tail(options: TypedTailOptions = {}): ItemStream<RecordOf<Topic>> {
    return tailOf(this.client, this.topic, options);
  }

  /** Consumes puts and deletions like the client's `consume`. A record that does not fit fails without retries. */
  consume(
    options: TypedConsumeOptions,
    handler: (record: RecordOf<Topic>, context: ConsumedRecord) => unknown,
  ): Promise<void> {
    return consumeOf(this.client, this.topic, options, handler);
  }
}

/** A declared topic of events. Writes are validated and reads are parsed; both fail with `invalid-value`, which names key and field. */
export class TypedEvents<Topic extends EventTopic> {
  readonly name: string;

  constructor(
    private readonly client: TopicClient,
    private readonly topic: Topic,
  ) {
    this.name = topic.name;
  }

  /** Appends events like the client's `append`. If one of them is invalid, none is sent. */
  async append(
    events: EventOf<Topic> | readonly EventOf<Topic>[],
    options?: AppendOptions,
  ): Promise<readonly AppendedRange[]> {
    const records = [events].flat().map((event) => encodeRecord(this.topic, event as object));
    return await this.client.append(this.name, records, options);
  }

  /** Appends events of one partition atomically, if all conditions hold. Errors: as the client's `transaction` */
  async transaction(transaction: TopicTransaction<Topic>): Promise<TransactionResult> {
    return await this.client.transaction(this.name, encodeTransaction(this.topic, transaction));
  }

  /** Streams events like the client's `tail`. An event that does not fit ends the stream with `invalid-value`. */
  tail<Types extends EventTypeOf<Topic> = EventTypeOf<Topic>>(
    options: TypedTailOptions & TypeFilter<Types> = {},
  ): ItemStream<RecordOf<Topic, Types>> {
    return tailOf(this.client, this.topic, options) as ItemStream<never>;
  }

  /** Consumes events like the client's `consume`. An event that does not fit fails without retries. */
  consume<Types extends EventTypeOf<Topic> = EventTypeOf<Topic>>(
    options: TypedConsumeOptions & TypeFilter<Types>,
    handler: (record: RecordOf<Topic, Types>, context: ConsumedRecord) => unknown,
  ): Promise<void> {
    return consumeOf(this.client, this.topic, options, handler);
  }
}
