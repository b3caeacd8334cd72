import type { DynamicModule } from '@nestjs/common';
import { systemClock, type Clock, type TidelineError } from '#kernel';
import { ConnectionLimits } from './connection-limits.js';
import { createHttpEdge, type HttpEdge } from './http/http-adapter.js';
import { joinKeyOf } from './join-secret.js';
import { TidelineLogger } from './logger.js';
import { Metrics } from './metrics.js';
import { systemOpenFiles } from './open-files.js';
import type { TidelineOptions } from './options/options.js';
import { PlatformModule } from './platform-module.js';
import { TlsFiles } from './tls-files.js';

type Rejection = () => TidelineError | null;

/** How nodes authenticate each other, in the form that the transport of libs/net takes. */
export type PeerTls =
  | { readonly peers: { readonly identity: TlsFiles } | { readonly key: Buffer } }
  | { readonly rejection: Rejection };

/** The services that the parts of one node share. The object is made once, by `openPlatform`, and passed to every root module. */
export interface Platform {
  readonly options: TidelineOptions;
  readonly logger: TidelineLogger;
  readonly metrics: Metrics;
  /** The clock of the log, the views and the gateway. */
  readonly clock: Clock;
  /** The node's certificate; null without TLS. */
  readonly tls: TlsFiles | null;
  /** Limits the connections of clients at all ports. */
  readonly connections: ConnectionLimits;
  /** The global Nest module that provides these parts. */
  readonly module: DynamicModule;
  /** Reads the join secret, which a first node creates. @throws TidelineError `bad-option` */
  peerTls(): PeerTls;
  /** Rejects connections from other nodes while `rejection` returns an error. It applies only if nodes do not authenticate. */
  rejectPeers(rejection: Rejection): void;
}

/** A server process passes its own logger and metrics. The defaults suit a node inside another program. @throws TidelineError `bad-option` */
export const openPlatform = (
  options: TidelineOptions,
  {
    logger = new TidelineLogger({ ...options, fields: {} }),
    metrics = new Metrics({ labels: { region: options.region } }),
    clock = systemClock,
  }: Partial<Pick<Platform, 'logger' | 'metrics' | 'clock'>> = {},
): Platform => {
  const { tlsCert: cert, tlsKey: key, peerCa: ca } = options;
  const tls = cert === null || key === null ? null : new TlsFiles({ cert, key, ca }, (message) => logger.log(message));
  const shared = { options, logger, metrics, tls };
  let rejectionOfPeers: Rejection = () => null;
  return {
    ...shared,
    clock,
    connections: new ConnectionLimits({
      connectionsMax: options.connectionsMax,
      files: systemOpenFiles,
      clock: systemClock,
      warn: (line) => logger.warn(line),
    }),
    module: PlatformModule.providing(shared),
    peerTls: () => {
      if (ca !== null && tls !== null) return { peers: { identity: tls } };
      const joinKey = joinKeyOf(options);
      return joinKey === null ? { rejection: () => rejectionOfPeers() } : { peers: { key: joinKey } };
    },
    rejectPeers: (rejection) => {
      rejectionOfPeers = rejection;
    },
  };
};

/** Creates the node's HTTP server, with TLS if the node has a certificate. */
export const httpEdgeOf = ({ options, tls, connections }: Platform): HttpEdge =>
  createHttpEdge({ ...options, connections }, tls);
