import { randomBytes } from 'node:crypto';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TlsOptions } from 'node:tls';
import {
  EARLIEST,
  FrameReader,
  KafkaError,
  LATEST,
  READ_COMMITTED,
  apiVersions,
  describeConfigs,
  fetch,
  initProducerId,
  listOffsets,
  metadata,
  produce,
  readBatches,
  readRequest,
  readRequestHeader,
  writeBatch,
  writeResponse,
  type AnyApi,
  type KafkaRecord,
  type RequestOf,
  type WrittenResponseOf,
} from '#kafka';

const REQUEST_BYTES_MAX = 1024 * 1024;
const NODE = 1;
const LEADER_EPOCH_AT = 12;

/** Batches of one partition as a broker stores them. */
export class ScriptedPartition {
  readonly batches: { readonly bytes: Buffer; readonly first: number; readonly last: number }[] = [];
  /** Error numbers for the next writes, which the partition takes nevertheless. */
  readonly writeErrors: number[] = [];
  abortedTransactions: readonly { readonly producerId: number; readonly firstOffset: number }[] = [];
  logStart = 0;
  /** The term of its leader. */
  leaderEpoch = 0;
  /** If false, clients may describe the partition but not fetch from it. */
  isReadable = true;
  end = 0;
  /** The count of records after `end` that an open transaction hides. Only ListOffsets tells of them. */
  openRecords = 0;

  /** Appends records as one batch; each has an offset of its own, from `end` on unless it says otherwise. */
  append(...records: readonly Partial<KafkaRecord>[]): void {
    const complete = records.map((record, i) => ({
      offset: this.end + i,
      timestamp: 1_000,
      key: null,
      value: null,
      headers: [],
      ...record,
    }));
    this.addBatch(writeBatch({ records: complete }), complete[0].offset, complete.at(-1)!.offset);
  }

  addBatch(bytes: Buffer, first: number, last: number): void {
    bytes.writeInt32BE(this.leaderEpoch, LEADER_EPOCH_AT);
    this.batches.push({ bytes, first, last });
    this.end = last + 1;
  }

  /** Elects a leader that has only the batches before this offset. */
  electUncleanly(end: number): void {
    while ((this.batches.at(-1)?.last ?? -1) >= end) this.batches.pop();
    this.end = end;
    this.leaderEpoch++;
  }

  /** Returns the offset at which the batches of later leaders begin. */
  endOfEpoch(epoch: number): number {
    return this.batches.find(({ bytes }) => bytes.readInt32BE(LEADER_EPOCH_AT) > epoch)?.first ?? this.end;
  }
}

interface ScriptedTopic {
  uuid: Buffer;
  readonly partitions: ScriptedPartition[];
  readonly configs: Readonly<Record<string, string>>;
}

type Answer<A extends AnyApi> = WrittenResponseOf<A>;
type Answers = Map<AnyApi, (request: never) => object | Promise<object>>;

/** A Kafka of one broker whose topics a test writes and changes, over a real socket. It answers readers, and takes plain records. */
export class ScriptedBroker {
  readonly topics = new Map<string, ScriptedTopic>();
  /** The API keys of the requests received. */
  readonly asked: number[] = [];
  /** Throttle times for the next requests of single pages, which get no topics. */
  readonly throttleTimesMs: number[] = [];
  private producers = 0;
  private readonly sockets = new Set<Socket>();
  private readonly news = new Set<() => void>();

  private constructor(private readonly server: Server) {}

  /** With `tls`, a certificate and its key, the broker accepts TLS connections. */
  static async start(tls?: TlsOptions): Promise<ScriptedBroker> {
    const server = tls === undefined ? createServer() : createTlsServer(tls);
    const broker = new ScriptedBroker(server);
    server.on(tls === undefined ? 'connection' : 'secureConnection', (socket: Socket) => broker.serve(socket));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return broker;
  }

  get address(): { readonly host: string; readonly port: number } {
    return { host: '127.0.0.1', port: (this.server.address() as AddressInfo).port };
  }

  create(name: string, partitions: number, configs: ScriptedTopic['configs'] = {}): ScriptedPartition[] {
    const created = Array.from({ length: partitions }, () => new ScriptedPartition());
    this.topics.set(name, { uuid: randomBytes(16), partitions: created, configs });
    this.changed();
    return created;
  }

  /** Completes the pending long polls. */
  changed(): void {
    for (const answer of this.news) answer();
  }

  /** Ends all connections, as a broker that restarts. */
  disconnect(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  async close(): Promise<void> {
    this.disconnect();
    this.changed();
    await new Promise((resolve) => this.server.close(resolve));
  }

  private serve(socket: Socket): void {
    this.sockets.add(socket);
    socket.on('close', () => this.sockets.delete(socket));
    socket.on('error', () => undefined);
    const frames = new FrameReader();
    let turn: Promise<void> = Promise.resolve();
    socket.on('data', (chunk: Buffer) => {
      frames.push(chunk);
      for (let frame = frames.next(REQUEST_BYTES_MAX); frame !== null; frame = frames.next(REQUEST_BYTES_MAX)) {
        const request = frame;
        turn = turn.then(async () => void socket.write(await this.answer(request)));
      }
    });
  }

  private async answer(frame: Buffer): Promise<Buffer> {
    const { header, body } = readRequestHeader(frame);
    this.asked.push(header.key);
    const [api, answer] = [...this.answers].find(([{ key }]) => key === header.key)!;
    return Buffer.concat(writeResponse(api, header, await answer(readRequest(api, header.version, body) as never)));
  }

  /** A test may add or replace the answer to a kind of request, before a client connects. */
  readonly answers: Answers = new Map<AnyApi, (request: never) => object | Promise<object>>([
    [apiVersions, () => this.versions()],
    [metadata, (request: RequestOf<typeof metadata>) => this.describe(request)],
    [describeConfigs, (request: RequestOf<typeof describeConfigs>) => this.describeConfigs(request)],
    [listOffsets, (request: RequestOf<typeof listOffsets>) => this.listOffsets(request)],
    [fetch, (request: RequestOf<typeof fetch>) => this.fetch(request)],
    [initProducerId, () => ({ errorCode: KafkaError.none, producerId: this.producers++, producerEpoch: 0 })],
    [produce, (request: RequestOf<typeof produce>) => this.produce(request)],
  ]);

  private versions(): Answer<typeof apiVersions> {
    const apiKeys = [...this.answers.keys()].map(({ key, versions: [minVersion, maxVersion] }) => {
      return { apiKey: key, minVersion, maxVersion };
    });
    return { errorCode: KafkaError.none, apiKeys };
  }

  private describe({ topics }: RequestOf<typeof metadata>): Answer<typeof metadata> {
    return {
      brokers: [{ nodeId: NODE, ...this.address }],
      topics: topics!.map(({ name }) => {
        const topic = this.topics.get(name!);
        if (topic === undefined) return { errorCode: KafkaError.unknownTopicOrPartition, name, partitions: [] };
        const partitions = topic.partitions.map((_, partition) => {
          return { errorCode: KafkaError.none, partition, leaderId: NODE, replicaNodes: [NODE], isrNodes: [NODE] };
        });
        return { errorCode: KafkaError.none, name, topicId: topic.uuid, partitions };
      }),
    };
  }

  private describeConfigs({ resources }: RequestOf<typeof describeConfigs>): Answer<typeof describeConfigs> {
    return {
      results: resources.map(({ resourceType, resourceName }) => ({
        errorCode: KafkaError.none,
        errorMessage: null,
        resourceType,
        resourceName,
        configs: Object.entries(this.topics.get(resourceName)!.configs).map(([name, value]) => {
          return { name, value, readOnly: false, isSensitive: false };
        }),
      })),
    };
  }

  private listOffsets({ topics, isolationLevel }: RequestOf<typeof listOffsets>): Answer<typeof listOffsets> {
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partition, timestamp }) => {
          const found = this.topics.get(name)?.partitions[partition];
          if (found === undefined) return { partition, errorCode: KafkaError.unknownTopicOrPartition };
          const end = found.end + (isolationLevel === READ_COMMITTED ? 0 : found.openRecords);
          const offset = timestamp === LATEST ? end : timestamp === EARLIEST ? found.logStart : -1;
          return { partition, errorCode: KafkaError.none, offset, leaderEpoch: found.leaderEpoch };
        }),
      })),
    };
  }

  private produce({ topics }: RequestOf<typeof produce>): Answer<typeof produce> {
    const answer = topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ index, records }) => {
        const partition = this.topics.get(name)!.partitions[index];
        const baseOffset = partition.end;
        const [{ count, producerId, baseSequence }] = readBatches(records!);
        const earlier = partition.batches.find(({ bytes }) => {
          const [stored] = readBatches(bytes);
          return producerId >= 0 && stored.producerId === producerId && stored.baseSequence === baseSequence;
        });
        if (earlier !== undefined) return { index, errorCode: KafkaError.none, baseOffset: earlier.first };
        const batch = Buffer.from(records!);
        batch.writeBigInt64BE(BigInt(baseOffset));
        partition.addBatch(batch, baseOffset, baseOffset + count - 1);
        return { index, errorCode: partition.writeErrors.shift() ?? KafkaError.none, baseOffset };
      }),
    }));
    this.changed();
    return { topics: answer };
  }

  private async fetch(request: RequestOf<typeof fetch>): Promise<Answer<typeof fetch>> {
    const { topics, maxWaitMs } = request;
    if (request.minBytes === 0 && this.throttleTimesMs.length > 0)
      return { throttleTimeMs: this.throttleTimesMs.shift(), topics: [] };
    const answer = this.read(topics);
    const isEmpty = answer.topics.every(({ partitions }) =>
      partitions.every(({ errorCode, records }) => errorCode === KafkaError.none && records?.length === 0),
    );
    if (!isEmpty || maxWaitMs === 0) return answer;
    await new Promise<void>((resolve) => {
      const answer = (): void => {
        clearTimeout(timer);
        this.news.delete(answer);
        resolve();
      };
      const timer = setTimeout(answer, maxWaitMs);
      this.news.add(answer);
    });
    return this.read(topics);
  }

  /** Reads as Kafka does: only the first partition with records gets a batch that exceeds the requested bytes. */
  private read(topics: RequestOf<typeof fetch>['topics']): Answer<typeof fetch> {
    let isFirst = true;
    return {
      topics: topics.map(({ topicId, partitions }) => {
        const topic = [...this.topics.values()].find(({ uuid }) => uuid.equals(topicId));
        return {
          topicId,
          partitions: partitions.map(
            ({ partition, currentLeaderEpoch, lastFetchedEpoch: epoch, fetchOffset, partitionMaxBytes }) => {
              const found = topic?.partitions[partition];
              const base = { partition, highWatermark: found?.end ?? -1, records: null };
              if (found === undefined) return { ...base, errorCode: KafkaError.unknownTopicId };
              if (!found.isReadable) return { ...base, errorCode: KafkaError.topicAuthorizationFailed };
              if (currentLeaderEpoch >= 0 && currentLeaderEpoch !== found.leaderEpoch)
                return { ...base, errorCode: KafkaError.fencedLeaderEpoch };
              if (epoch >= 0 && found.endOfEpoch(epoch) < fetchOffset)
                return {
                  ...base,
                  errorCode: KafkaError.none,
                  divergingEpoch: { epoch, endOffset: found.endOfEpoch(epoch) },
                };
              if (fetchOffset < found.logStart || fetchOffset > found.end)
                return { ...base, errorCode: KafkaError.offsetOutOfRange };
              const wanted = found.batches.filter(({ last }) => last >= fetchOffset);
              let bytes = 0;
              const returned = wanted.filter((batch, i) => {
                bytes += batch.bytes.length;
                return bytes <= partitionMaxBytes || (i === 0 && isFirst);
              });
              isFirst &&= returned.length === 0;
              return {
                ...base,
                errorCode: KafkaError.none,
                lastStableOffset: found.end,
                logStartOffset: found.logStart,
                abortedTransactions: found.abortedTransactions,
                records: Buffer.concat(returned.map((batch) => batch.bytes)),
              };
            },
          ),
        };
      }),
    };
  }
}
