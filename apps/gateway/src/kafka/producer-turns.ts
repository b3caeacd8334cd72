import type { ProducerAt } from '#groups';

/** The most producers whose connection is remembered. The one that has been silent for longest is forgotten first. */
const PRODUCERS_MAX = 20_000;

export interface Turn {
  readonly lane: 'steps' | 'offsets';
  /** The number of the connection on which the request has arrived. */
  readonly connection: number;
}

interface LastTurn {
  /** The number of the newest connection on which the producer has asked. */
  readonly connection: number;
  readonly ended: Promise<unknown>;
}

/**
 * Under Kafka's first protocol, a producer's transactions share an epoch. A request that the producer has given up and repeated on a new
 * connection may still arrive, and would then end or open the next transaction (KAFKA-17754). So the requests of an epoch run in the order of
 * their arrival, and none runs from a connection older than the newest that has asked.
 */
export class ProducerTurns {
  private readonly last = new Map<string, LastTurn>();

  /**
   * The refusal closes the connection. An error number could block a client that uses two connections, as Flink does. Each `lane` has its
   * own turns, because librdkafka sends a transaction's offsets on another connection than its other requests.
   * @throws Error if the producer has moved to a newer connection
   */
  take<T>(
    { transactionalId, producerId, epoch }: ProducerAt,
    { lane, connection }: Turn,
    task: () => Promise<T>,
  ): Promise<T> {
    const { last } = this;
    const name = `${lane}/${producerId}/${epoch}/${transactionalId}`;
    const before = last.get(name);
    if (before !== undefined && connection < before.connection)
      throw new Error(`the producer ${JSON.stringify(transactionalId)} has moved to a newer connection`);
    const turn = before?.ended.then(task) ?? task();
    const ended = turn.then(nothing, nothing);
    last.delete(name);
    last.set(name, { connection, ended });
    if (last.size > PRODUCERS_MAX) last.delete(last.keys().next().value!);
    return turn;
  }
}

const nothing = (): void => undefined;
