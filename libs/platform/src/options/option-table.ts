/**
 * The one table of options. The parser, `--help`, docs/reference.md and the type TidelineOptions follow from it.
 *
 * To add an option, add a row. It names the apps that use the option, the kind of value, the default and the help text. The default is a
 * value, or a function of the earlier options, which `fallbackText` then describes.
 */
import { join } from 'node:path';
import {
  HEADER_BYTES_MAX,
  JSON_DEPTH_MAX,
  KEY_BYTES_MAX,
  RECORD_BYTES_MAX,
  REQUEST_BYTES_MAX,
  VIEW_DEFAULTS,
} from '#kernel';
import { memoryForViews } from '../machine-room.js';
import { isWildcard } from './address.js';
import * as kind from './option-kind.js';
import type { OptionKind } from './option-kind.js';

export const APPS = ['standalone', 'raft-log', 'materializer', 'gateway'] as const;
export type AppName = (typeof APPS)[number];

/** The values from which other defaults are derived: some options, and facts about the machine. */
export interface Basis {
  readonly 'data-dir': string;
  readonly bind: string;
  readonly 'base-port': number;
  readonly hostname: string;
  /** The address under which other machines reach this one; null if it has none. */
  readonly address: string | null;
  readonly cwd: string;
  readonly 'kafka-topics': readonly string[];
}

export interface OptionSpec<T> {
  readonly kind: OptionKind<T>;
  readonly group: string;
  readonly text: string;
  readonly apps: readonly AppName[];
  /** The value of the option when none is given. */
  readonly fallback: T | ((basis: Basis) => T);
  /** A description of the default, needed if `fallback` is a function. */
  readonly fallbackText?: string;
  /** True if the value may contain a password, and so is never printed. */
  readonly secret?: boolean;
}

const ALL = APPS;
const LOG: readonly AppName[] = ['standalone', 'raft-log'];
const VIEW: readonly AppName[] = ['standalone', 'materializer'];
const EDGE: readonly AppName[] = ['standalone', 'gateway'];

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

const group = (title: string) =>
  function option<T>(
    apps: readonly AppName[],
    optionKind: OptionKind<T>,
    fallback: T | ((basis: Basis) => T),
    text: string,
    more: { readonly fallbackText?: string; readonly secret?: boolean } = {},
  ): OptionSpec<T> {
    return { kind: optionKind, group: title, text, apps, fallback, ...more };
  };

const basic = group('Basics');
const shared = group('Topics of a Kafka');
const net = group('Addresses');
const cluster = group('Cluster');
const log = group('Log');
const view = group('Views');
const limit = group('Limits');

const portAt = (apps: readonly AppName[], distance: number, text: string): OptionSpec<number> =>
  net(apps, kind.port, (basis) => (basis['base-port'] === 0 ? 0 : basis['base-port'] + distance), text, {
    fallbackText: distance === 0 ? 'base-port' : `base-port + ${distance}`,
  });

/** Furthest distance of a port from `base-port`. */
const PORT_DISTANCE_MAX = 20;

const LOG_PORT_DISTANCE = 10;
const BASE_PORT = 7400;
const KAFKA_PORT = 9092;

const advertised = ({ bind, address, hostname }: Basis): string => (isWildcard(bind) ? (address ?? hostname) : bind);

export const OPTION_TABLE = {
  'data-dir': basic(ALL, kind.path, (basis) => join(basis.cwd, 'data'), 'folder of everything this node keeps', {
    fallbackText: './data',
  }),
  'log-level': basic(
    ALL,
    kind.choice('trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'),
    'info',
    'least severe log line that is written',
  ),
  'log-format': basic(
    ALL,
    kind.choice('auto', 'json', 'pretty'),
    'auto',
    'JSON lines, or lines for people; auto: for people on a terminal',
  ),
  'shutdown-timeout-ms': basic(
    ALL,
    kind.durationMs({ min: 100, max: 10 * MINUTE_MS }),
    5000,
    'how long a stop may take before the process ends anyway',
  ),

  kafka: shared(
    ['standalone'],
    kind.addresses(KAFKA_PORT),
    [],
    'some brokers of a Kafka whose topics are to have views here',
    { fallbackText: 'none' },
  ),
  'kafka-topics': shared(
    ['standalone'],
    kind.viewNames,
    [],
    'its topics that are read; this node holds all of their entries in memory',
    { fallbackText: 'none' },
  ),
  'kafka-config': shared(
    ['standalone'],
    kind.optionalPath,
    null,
    'properties file of a Java client: brokers, login, TLS and schema registry (docs/kafka.md)',
    { fallbackText: 'none' },
  ),
  'kafka-write': shared(
    ['standalone'],
    kind.flag,
    false,
    'plain writes to these topics are allowed; else they are only read',
  ),

  bind: net(ALL, kind.host, '127.0.0.1', 'address to listen on; other than loopback needs users and TLS'),
  'tls-cert': net(
    ALL,
    kind.optionalPath,
    null,
    'certificate, with those between it and its authority, in PEM: all clients come over TLS; read again when it changes',
    { fallbackText: 'none' },
  ),
  'tls-key': net(ALL, kind.optionalPath, null, 'key of tls-cert, in PEM', { fallbackText: 'none' }),
  'tls-elsewhere': net(EDGE, kind.flag, false, 'a proxy in front of this node ends TLS; users are needed as ever'),
  'peer-ca': net(
    ALL,
    kind.optionalPath,
    null,
    'authority, in PEM, that has signed the tls-cert of every node: nodes talk to each other over TLS, and to nobody else',
    { fallbackText: 'none' },
  ),
  'join-secret-file': net(
    ALL,
    kind.path,
    (basis) => join(basis['data-dir'], 'join-secret'),
    'file with what the nodes of a cluster know each other by if there is no peer-ca; the first node makes it, the others need a copy',
    { fallbackText: 'DATA-DIR/join-secret' },
  ),
  insecure: net(
    ALL,
    kind.flag,
    false,
    'listen beyond this machine without users and without TLS: the network is trusted',
  ),
  'admin-password-file': net(
    EDGE,
    kind.optionalPath,
    null,
    'file with the password of the user admin, who may do everything; it counts at every start, also when the one before was lost',
    { fallbackText: 'none' },
  ),
  'jwt-issuer': net(EDGE, kind.issuer, null, 'OpenID Connect provider whose tokens let users in', {
    fallbackText: 'none',
  }),
  'jwt-audience': net(
    EDGE,
    kind.audiences,
    ['tideline'],
    'for whom its tokens must be; Entra ID and Google write the client ID of the application there',
    { fallbackText: 'tideline' },
  ),
  'jwt-claim': net(EDGE, kind.claim, 'tideline', 'claim of its tokens that has the rules, such as roles'),
  'jwt-user': net(
    EDGE,
    kind.optionalClaim,
    null,
    'claim of its tokens that names a user of this cluster, such as email or sub; the rules of that user count then, and no others',
    { fallbackText: 'none' },
  ),
  'allowed-hosts': net(
    ALL,
    kind.hosts,
    [],
    'names under which clients reach HTTP, besides addresses, names without a dot, *.localhost, *.local, *.internal and the name of this machine',
    { fallbackText: 'none' },
  ),
  'cors-origins': net(ALL, kind.origins, [], 'web sites whose pages may read and write over HTTP', {
    fallbackText: 'none',
  }),
  'base-port': net(
    ALL,
    { ...kind.integer({ min: 0, max: 65_535 - PORT_DISTANCE_MAX }), placeholder: 'PORT' },
    BASE_PORT,
    'moves all ports below; 0: any free ports',
  ),
  'http-port': portAt(ALL, 0, 'REST, event streams, health and metrics'),
  'native-port': portAt(EDGE, 1, 'TypeScript clients and the command line'),
  'nest-port': portAt(EDGE, 2, 'Nest microservice TCP (JSON)'),
  'resp-port': portAt(EDGE, 3, 'Redis clients'),
  'resp-databases': net(
    EDGE,
    kind.viewNames,
    (basis) => [...basis['kafka-topics'], 'default'],
    'views that Redis clients reach by SELECT 0, SELECT 1, …',
    { fallbackText: 'kafka-topics, and then default' },
  ),
  'grpc-port': portAt(EDGE, 4, 'gRPC clients'),
  'kafka-port': portAt(['standalone'], 5, 'Kafka clients'),
  'kafka-advertised': net(
    ['standalone'],
    kind.address,
    null,
    'where Kafka clients reach this node, if that is neither advertise-host nor kafka-port, such as a published port of a container',
    { fallbackText: 'advertise-host and kafka-port' },
  ),
  'log-port': portAt(LOG, LOG_PORT_DISTANCE, 'log service, for gateways, materializers and nodes that join'),
  'peer-port': portAt(LOG, 11, 'Raft, for the other log nodes'),
  'view-port': portAt(VIEW, 20, 'view service, for gateways'),

  join: cluster(
    ALL,
    kind.addresses(BASE_PORT + LOG_PORT_DISTANCE),
    [],
    'log services of some nodes of the cluster that this one belongs to, or is to join. Nodes that all have the same list, themselves included, found a cluster together',
    { fallbackText: 'none: a new node founds a cluster' },
  ),
  'advertise-host': cluster(ALL, kind.host, advertised, 'host under which others reach this node', {
    fallbackText: 'bind; if that is every address, that of this machine',
  }),
  region: cluster(ALL, kind.name, 'local', 'where this node runs, for placement and metrics'),
  zone: cluster(ALL, kind.name, (basis) => basis.hostname, 'machine or rack: what may fail as one', {
    fallbackText: 'host name',
  }),
  topics: cluster(
    LOG,
    kind.topics,
    [{ name: 'default', partitions: 1, view: VIEW_DEFAULTS }],
    'topics created when a cluster is founded; `default` is added if missing',
  ),
  'replace-after': cluster(
    LOG,
    kind.durationMs({ min: 0, max: 365 * DAY_MS }),
    10 * MINUTE_MS,
    'others get the copies of a node that is away for longer; 0: they never do. As move-rate it counts when a cluster is founded; later: `tideline cluster set`',
  ),
  'move-rate': cluster(
    LOG,
    kind.byteSize({ min: 0, max: 1024 ** 4 }),
    50 * 1024 * 1024,
    'a second into a node, of copies on their way; 0: as fast as it goes',
  ),

  durability: log(
    LOG,
    kind.choice('sync', 'os'),
    'sync',
    'sync: on disk before it counts; os: left to the operating system, lost on power failure',
  ),
  'election-timeout-ms': log(
    LOG,
    kind.durationMs({ min: 100, max: MINUTE_MS }),
    1000,
    'silence of a leader after which another is elected',
  ),
  'heartbeat-ms': log(
    LOG,
    kind.durationMs({ min: 10, max: 20_000 }),
    100,
    'between heartbeats of a leader; less than a third of election-timeout-ms',
  ),
  'read-mode': log(
    LOG,
    kind.choice('barrier', 'lease'),
    'barrier',
    'linearizable reads: barrier: a leader asks a quorum, whatever clocks do; lease: it does not ask while a quorum has promised to elect nobody ' +
      'else, which assumes that no clock of the nodes runs 10 % faster than another or stands still; the same on every node',
  ),
  'segment-bytes': log(
    LOG,
    kind.byteSize({ min: 1024 * 1024, max: 1024 ** 3, multipleOf: 4096 }),
    64 * 1024 * 1024,
    'largest size of a log file; those of logs that are kept short are smaller, from 16 MiB on',
  ),

  memory: view(
    VIEW,
    kind.byteSize({ min: 1024 ** 2, max: 1024 ** 5 }),
    memoryForViews,
    'what views may fill: a node takes no copies of others from 90 % of it on, and says so. Nothing is refused',
    { fallbackText: '60 % of what the machine has, or its container may use; `npm run cluster` divides it' },
  ),
  views: view(
    VIEW,
    kind.optionalPath,
    null,
    'file, or folder of files, in TypeScript or JavaScript whose exported classes are projections (docs/projections.md)',
    { fallbackText: 'none' },
  ),
  watch: view(
    VIEW,
    kind.flag,
    false,
    'read the files of views again when they change, and build what has changed anew, whatever its version; for development',
  ),
  'catalog-url': view(
    VIEW,
    kind.catalogUrl,
    (basis) => `sqlite:${join(basis['data-dir'], 'catalog.sqlite')}`,
    'database of snapshots and archive',
    { fallbackText: 'sqlite:DATA-DIR/catalog.sqlite', secret: true },
  ),
  'snapshot-interval-ms': view(
    VIEW,
    kind.durationMs({ min: 1000, max: 7 * DAY_MS }),
    5 * MINUTE_MS,
    'between snapshots of a partition that changed',
  ),
  'snapshot-log-bytes': view(
    VIEW,
    kind.byteSize({ min: 64 * 1024, max: 1024 ** 4 }),
    16 * 1024 * 1024,
    'log applied to a partition, or twice what it took when it was written last if that is more, for which it is written, whatever the interval',
  ),
  'snapshots-kept': view(VIEW, kind.integer({ min: 1, max: 100 }), 2, 'snapshots of a partition that are kept'),
  'digest-interval-ms': view(
    VIEW,
    kind.durationMs({ min: 100, max: DAY_MS }),
    5_000,
    'between comparisons of views with those of other hosts',
  ),

  'record-bytes-max': limit(
    ALL,
    kind.byteSize({ min: 1024, max: REQUEST_BYTES_MAX }),
    RECORD_BYTES_MAX,
    'largest record: key, value and headers',
  ),
  'request-bytes-max': limit(
    ALL,
    kind.byteSize({ min: 1024, max: REQUEST_BYTES_MAX }),
    REQUEST_BYTES_MAX,
    'largest request; a log rejects larger batches in any case',
  ),
  'key-bytes-max': limit(ALL, kind.byteSize({ min: 16, max: 64 * 1024 }), KEY_BYTES_MAX, 'longest key'),
  'header-bytes-max': limit(
    ALL,
    kind.byteSize({ min: 0, max: 256 * 1024 }),
    HEADER_BYTES_MAX,
    'headers of a record together',
  ),
  'json-depth-max': limit(EDGE, kind.integer({ min: 1, max: 256 }), JSON_DEPTH_MAX, 'nesting of a JSON document'),
  'connections-max': limit(ALL, kind.integer({ min: 1, max: 65_535 }), 4096, 'open connections a listener takes'),
  'tail-subscribers-max': limit(ALL, kind.integer({ min: 1, max: 100_000 }), 4096, 'live tails and watches of a node'),
  'request-timeout-ms': limit(
    EDGE,
    kind.durationMs({ min: 100, max: 10 * MINUTE_MS }),
    10_000,
    'how long a request may wait for its answer',
  ),
} as const satisfies Record<string, OptionSpec<unknown>>;

export type OptionName = keyof typeof OPTION_TABLE;

export const OPTION_NAMES = Object.keys(OPTION_TABLE) as readonly OptionName[];

/** Returns the name that an option has in TidelineOptions. */
export const camelCase = (name: string): string =>
  name.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
