import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LaunchedProcess, SERVERS } from '../../apps/cli/src/cluster-launcher.js';
import { reservePorts } from './free-ports.js';
import { untilTrue } from './until-true.js';

/** Returns `3 up 127.0.0.1:7400` for each node, according to the given node. */
export const nodesAt = async ({ httpAddress }: { readonly httpAddress: string }): Promise<string> => {
  try {
    const response = await fetch(`http://${httpAddress}/v1/cluster`);
    const { nodes } = (await response.json()) as {
      nodes: { id: number; state: string; addresses: { http: string }; disk: object | null }[];
    };
    return nodes
      .map(({ id, state, addresses, disk }) => `${id} ${disk === null ? 'silent' : state} ${addresses.http}`)
      .join(', ');
  } catch {
    return '';
  }
};

export interface Machines {
  /** Starts a node with a data directory of this name. Its ports begin at the base port + 100 × `hundred`. */
  start(name: string, hundred: number, ...more: string[]): LaunchedProcess;
  /** Like `start`, for one of the programs of a split cluster. */
  startApp(app: LaunchedProcess['app'], name: string, hundred: number, ...more: string[]): LaunchedProcess;
  /** The folder of the data directories, which have the nodes' names. */
  readonly directory: string;
  /** The folder of the compiled apps with which nodes are started from now on. */
  dist: string;
  /** Waits until the node knows exactly the nodes at these ports. */
  agree(node: LaunchedProcess, ...hundreds: number[]): Promise<void>;
  /** Returns the addresses of the log services at these ports, separated by commas. */
  list(...hundreds: number[]): string;
  /** Stops the nodes and removes their data. */
  close(): Promise<void>;
}

/** Nodes that join each other one by one, as on machines of their own. */
export const separateMachines = async (): Promise<Machines> => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-machines-'));
  const { basePort, release } = await reservePorts(6);
  const started: LaunchedProcess[] = [];
  const expected = (hundreds: readonly number[]): string =>
    hundreds.map((hundred, i) => `${i + 1} up 127.0.0.1:${basePort + 100 * hundred}`).join(', ');
  const startApp: Machines['startApp'] = (app, name, hundred, ...more) => {
    const port = basePort + 100 * hundred;
    const args = ['--base-port', String(port), '--data-dir', join(directory, name), '--log-level', 'warn', ...more];
    const launcher = { nodes: 1, dataDir: directory, basePort: port, split: false };
    const node = new LaunchedProcess(name, app, port, args, launcher);
    node.dist = machines.dist;
    started.push(node);
    node.start();
    return node;
  };
  const machines: Machines = {
    directory,
    dist: SERVERS,
    startApp,
    start: (...given) => startApp('standalone', ...given),
    agree: (node, ...hundreds) =>
      untilTrue('the nodes to be there', async () => (await nodesAt(node)) === expected(hundreds)),
    list: (...hundreds) => hundreds.map((hundred) => `127.0.0.1:${basePort + 100 * hundred + 10}`).join(','),
    close: async () => {
      await Promise.all(started.map((node) => node.stop()));
      release();
      rmSync(directory, { recursive: true, force: true });
    },
  };
  return machines;
};
