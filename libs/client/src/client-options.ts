import type { Clock, Rng, Scheduler } from '#kernel';
import type { Transport } from '#net';
import type { ProducerOptions } from './producer/batching-producer.js';

export interface TidelineClientOptions {
  /** `host:port` of the native service (normally port 7401) of one or more nodes. The client discovers the other nodes from these. */
  readonly addresses: readonly string[];
  /** The user name, for a cluster that has users. Give `password` with it, or give a `token`. */
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
  /** Turns TLS on. `ca` is the certificate authority of the cluster, if Node does not trust it already. */
  readonly tls?: boolean | { readonly ca: string | Buffer };
  /** The expected cluster id. A cluster with another id fails with `cluster-mismatch`. Default: any cluster. */
  readonly clusterId?: string;
  /**
   * Time limit of a request, ms, retries included. If it is set, `connect` waits this long for a starting node. A transaction, or a write
   * with an idempotency key, is repeated for at most four minutes after an attempt that may have taken effect. Default 10,000.
   */
  readonly timeoutMs?: number;
  /** Time limit for connecting to one node, ms. Default 2,000. */
  readonly connectTimeoutMs?: number;
  /** Interval at which the description of the cluster is refreshed, ms. Default 5,000. */
  readonly pollMs?: number;
  /** The name of this client in the server's logs. Default `tideline-client`. */
  readonly name?: string;
  /**
   * With `marked`, a `where` takes operators only from `op`, as in `{ price: op({ gt: 2 }) }`, and any other object in place of a value is
   * refused with `bad-request`. So a request that sends `{ "not": "" }` for a text cannot widen `find`, `first` or `deleteMany`, also within
   * a transaction or `live`. Null and lists remain values, and the names of the fields and `or` are not checked. Default `plain`, which
   * takes every object for operators.
   */
  readonly operators?: 'marked' | 'plain';
  /** Batching, pipelining and the limits of the write queue. */
  readonly producer?: Omit<ProducerOptions, 'timeoutMs' | 'clock' | 'scheduler'>;
  /** The transport, clock, scheduler and random numbers can be replaced in tests. */
  readonly transport?: Transport;
  readonly clock?: Clock;
  readonly scheduler?: Scheduler;
  readonly rng?: Rng;
}
