import type { DynamicModule } from '@nestjs/common';
import { withMedian, type TidelineError } from '#kernel';
import type { Transport } from '#net';
import { ConnectionLimits } from './connection-limits.js';
import { createHttpEdge, type HttpEdge } from './http/http-adapter.js';
import { TidelineLogger } from './logger.js';
import { systemMachine, type Machine } from './machine.js';
import { Metrics } from './metrics.js';
import { warningsOfLimits } from './options/option-checks.js';
import type { TidelineOptions } from './options/options.js';
import { PlatformModule } from './platform-module.js';
import type { ErrorClaims } from './process-end.js';
import { Stop } from './stop.js';
import { TlsFiles } from './tls-files.js';

type Rejection = () => TidelineError | null;

/** The services that the parts of one node share. The object is made once, by `openPlatform`, and passed to every root module. */
export interface Platform {
  readonly options: TidelineOptions;
  readonly logger: TidelineLogger;
  readonly metrics: Metrics;
  readonly machine: Machine;
  readonly stop: Stop;
  /** Present if the process is the node's own. A node inside another program leaves uncaught errors to that. */
  readonly errorClaims?: ErrorClaims | undefined;
  /** The node's certificate; null without TLS. */
  readonly tls: TlsFiles | null;
  /** Limits the connections of clients at all ports. */
  readonly connections: ConnectionLimits;
  /** The global Nest module that provides these parts. */
  readonly module: DynamicModule;
  /** Makes the transport between nodes. It reads the join secret, which a first node creates. @throws TidelineError `bad-option` */
  peerTransport(): Transport;
  /** Whether `peerTransport` has made a transport that authenticates nobody. A secret that is put in place later does not change that. */
  readonly trustsStrangers: boolean;
  /** Rejects connections from other nodes while `rejection` returns an error. It applies only if nodes do not authenticate. */
  rejectPeers(rejection: Rejection): void;
  /** Tells `machine.clock` where it finds the median of the cluster's clocks. The part that connects the process to the log calls it. */
  followClocks(medianMs: () => number | null): void;
}

/** A server process passes its own logger and metrics. The defaults suit a node inside another program. @throws TidelineError `bad-option` */
export const openPlatform = (
  options: TidelineOptions,
  {
    logger = new TidelineLogger({ ...options, fields: {} }),
    metrics = new Metrics({ labels: { region: options.region } }),
    machine: given = systemMachine,
    clock = given.clock,
    errorClaims,
  }: Partial<Pick<Platform, 'logger' | 'metrics' | 'machine' | 'errorClaims'> & Pick<Machine, 'clock'>> = {},
): Platform => {
  for (const warning of warningsOfLimits(options)) logger.warn(warning);
  const { tlsCert: cert, tlsKey: key, peerCa: ca } = options;
  const tls = cert === null || key === null ? null : new TlsFiles({ cert, key, ca }, (message) => logger.log(message));
  let medianOfClocks = (): number | null => null;
  const machine = { ...given, clock: withMedian(clock, () => medianOfClocks()) };
  let rejectionOfPeers: Rejection = () => null;
  let trustsStrangers = false;
  const platform: Platform = {
    options,
    logger,
    metrics,
    tls,
    machine,
    errorClaims,
    stop: new Stop(machine, options.shutdownTimeoutMs, logger),
    connections: new ConnectionLimits({
      connectionsMax: options.connectionsMax,
      files: machine.files,
      clock,
      warn: (line) => logger.warn(line),
    }),
    module: PlatformModule.providing(() => platform),
    peerTransport: () => {
      if (ca !== null && tls !== null) return machine.transportWith({ peers: { identity: tls } });
      const key = machine.joinKeyOf(options);
      trustsStrangers ||= key === null;
      return machine.transportWith(key === null ? { rejection: () => rejectionOfPeers() } : { peers: { key } });
    },
    get trustsStrangers() {
      return trustsStrangers;
    },
    rejectPeers: (rejection) => {
      rejectionOfPeers = rejection;
    },
    followClocks: (medianMs) => {
      medianOfClocks = medianMs;
    },
  };
  return platform;
};

/** Creates the node's HTTP server, with TLS if the node has a certificate. */
export const httpEdgeOf = ({ options, tls, connections, stop }: Platform): HttpEdge =>
  createHttpEdge({ ...options, connections, stop }, tls);
