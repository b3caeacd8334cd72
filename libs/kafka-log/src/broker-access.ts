import type { ConnectionOptions } from 'node:tls';
import type { CodecName } from '#kafka';
import type { SaslAccount } from './sasl-client.js';

export interface BrokerAddress {
  readonly host: string;
  readonly port: number;
}

/** The addresses and credentials for connecting to brokers. */
export interface BrokerAccess {
  /** Bootstrap brokers, from which the others are learned. */
  readonly seeds: readonly BrokerAddress[];
  /** Null: connections are plain. */
  readonly tls: ConnectionOptions | null;
  /** Null: no SASL authentication. */
  readonly sasl: SaslAccount | null;
  /** The codec of the batches that this node writes; by default none. */
  readonly codec?: CodecName | undefined;
}
