import { decideEntry, foundersOf, membershipOf, votersAmong, type Neighbour } from '#cluster';
import { RemoteLogNodeDirectory, RoutingCommandLog } from '#command-log';
import {
  FIRST_PROGRAM,
  NO_NODE,
  TidelineError,
  pause,
  toTidelineError,
  type Clock,
  type Rng,
  type Scheduler,
} from '#kernel';
import type { ConnectionHandler, Hello, Transport } from '#net';
import type { DataDirectory, Membership } from '#storage';
import type { Admission, Newcomer } from '#wire';

/** Time between two rounds of asking all addresses. */
const ROUND_MS = 100;
const CONNECT_TIMEOUT_MS = 2_000;
/** Time after which a new node logs what it is waiting for. */
const SAY_AFTER_MS = 1_000;

export interface EnterClusterOptions {
  /** The data directory of a node that has no cluster yet. */
  readonly directory: DataDirectory;
  /** host:port of log services; empty: a cluster is founded at once. */
  readonly join: readonly string[];
  /** Where the log service will listen. */
  readonly listen: { readonly host: string; readonly port: number };
  readonly newcomer: Newcomer;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** Whether a name resolves to several machines, any of which may answer. */
  readonly isShared: (address: string) => Promise<boolean>;
  readonly say: (message: string) => void;
}

const notReady = (): TidelineError => new TidelineError('not-ready', 'this node has no cluster yet');
const NOT_READY: ConnectionHandler = {
  request: (_method, _payload, responder) => responder.fail(notReady()),
  stream: (_method, _payload, producer) => producer.end(notReady()),
  post: () => undefined,
};

/** Resolves when the directory has its membership: the node has founded a cluster, or has been taken into one. */
export const enterCluster = async (options: EnterClusterOptions): Promise<void> => {
  const { directory, join, listen, newcomer, transport, say } = options;
  if (join.length === 0) {
    directory.enter(founded([directory.directoryId], options), newcomer.program.level);
    return;
  }
  const hello: Hello = {
    nodeId: NO_NODE,
    clusterId: '',
    service: 'log',
    software: 'tideline',
    addresses: newcomer.addresses,
    directory: directory.directoryId,
  };
  // Other new nodes learn from the hello that this one is new as well.
  const listener = await transport.listen(listen, hello, NOT_READY);
  try {
    let said = '';
    for (let waitedMs = 0; ; waitedMs += ROUND_MS) {
      const neighbours = await Promise.all(join.map((address) => greet(address, options, hello)));
      const entry = decideEntry(directory.directoryId, neighbours);
      let problem = '';
      if (entry.kind === 'found') {
        directory.enter(founded(entry.founders, options), Math.min(...neighbours.map(({ level }) => level)));
        return;
      }
      if (entry.kind === 'wait') {
        const why = neighbours.find(({ error }) => error !== null)?.error;
        problem = `waiting to join a cluster: ${entry.reason}${why ? `: ${why.message}${hintFor(why)}` : ''}`;
      } else {
        try {
          const admission = await admitted(entry.address, options, hello);
          directory.enter(membershipOf(admission), admission.level);
          return;
        } catch (thrown) {
          const error = toTidelineError(thrown);
          if (!error.retriable) throw error;
          problem = `the cluster at ${entry.address} cannot take this node in at the moment: ${error.message}`;
        }
      }
      if (problem !== said && waitedMs >= SAY_AFTER_MS) say((said = problem));
      await pause(options.scheduler, ROUND_MS);
    }
  } finally {
    await listener.close();
  }
};

const founded = (directories: readonly string[], { directory, rng }: EnterClusterOptions): Membership => {
  const founders = foundersOf(directories);
  const clusterId = `tideline-${rng.nextU32().toString(16).padStart(8, '0')}`;
  return {
    nodeId: founders.get(directory.directoryId)!,
    clusterId,
    firstVoters: votersAmong([...founders.values()]),
    founders,
  };
};

/** A node with a join secret closes the connection of a peer without it, and cannot send a reason. */
const hintFor = ({ message }: TidelineError): string =>
  / closed by the other side$|ECONNRESET/.test(message)
    ? '; if its nodes have a join secret, copy DATA-DIR/join-secret of one of them'
    : '';

interface Greeted extends Neighbour {
  /** The highest level that both this node and the neighbour understand. */
  readonly level: number;
  /** Why the address did not answer. */
  readonly error: TidelineError | null;
}

const greet = async (address: string, options: EnterClusterOptions, hello: Hello): Promise<Greeted> => {
  const { transport } = options;
  const isShared = await options.isShared(address);
  try {
    const connection = await transport.connect(address, hello, null, { timeoutMs: CONNECT_TIMEOUT_MS });
    const { directory = '', clusterId } = connection.remote;
    const { level } = connection;
    connection.close();
    return { address, hello: { directory, clusterId }, isShared, level, error: null };
  } catch (thrown) {
    return { address, hello: null, isShared, level: FIRST_PROGRAM.level, error: toTidelineError(thrown) };
  }
};

/** Requests admission through the member at `address`, which forwards the request to the leader of group 0 or names that leader. */
const admitted = async (address: string, options: EnterClusterOptions, hello: Hello): Promise<Admission> => {
  const { transport, clock, rng, scheduler, newcomer } = options;
  const directory = new RemoteLogNodeDirectory({ transport, hello, seeds: [address] });
  const log = new RoutingCommandLog({ directory, clock, rng, scheduler });
  try {
    return await log.controller.join(newcomer);
  } finally {
    await log.close();
  }
};
