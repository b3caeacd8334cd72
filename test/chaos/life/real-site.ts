import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { runTideline } from '../../support/command-line.js';
import { bank } from './parts/bank.js';
import { billing } from './parts/billing.js';
import { carts } from './parts/carts.js';
import { jobs } from './parts/jobs.js';
import { mailer } from './parts/mailer.js';
import { meter } from './parts/meter.js';
import { orders } from './parts/orders.js';
import { payments } from './parts/payments.js';
import { rentals } from './parts/rentals/rentals.js';
import { visits } from './parts/visits.js';
import { PORTS, type Launch, type NodeProcess, type Site } from './site.js';

/** The variable that names a built checkout of the previous release. */
export const PREVIOUS_RELEASE = 'TIDELINE_TEST_RELEASE_060';

export interface RealSiteOptions extends Pick<Site, 'folder' | 'basePort' | 'database' | 'logins'> {
  /** The pause of each writer. */
  readonly turnMs: number;
}

const startProgram = (app: LaunchedProcess['app'], folder: string, launch: Launch): NodeProcess => {
  const { name, basePort, args, programs } = launch;
  const program = new LaunchedProcess(name, app, basePort, args, { nodes: 1, split: false, dataDir: folder, basePort });
  if (programs === 'previous release') program.dist = join(process.env[PREVIOUS_RELEASE]!, 'dist/image');
  program.start();
  return {
    ended: once(program.child!, 'exit').then(([code, signal]) => (code ?? signal) as number | string),
    stop: (signal) => program.stop(signal),
  };
};

/** Runs a gateway, a materializer and a log node, each with its own directory and HTTP port. They end together. */
const startSeparatePrograms = (folder: string, launch: Launch): NodeProcess => {
  const start = (app: LaunchedProcess['app'], httpPort: number): NodeProcess =>
    startProgram(app, folder, {
      ...launch,
      name: `${launch.name}-${app}`,
      args: [
        ...launch.args.map((arg) => (arg.startsWith('--data-dir=') ? join(arg, app) : arg)),
        `--http-port=${launch.basePort + httpPort}`,
      ],
    });
  const [gateway, ...members] = [
    start('gateway', PORTS.http),
    start('materializer', PORTS.viewsHttp),
    start('raft-log', PORTS.logHttp),
  ];
  const all = [gateway, ...members];
  // The members end by themselves when they are removed from the cluster, and the operator then stops the gateway.
  void Promise.all(members.map(({ ended }) => ended)).then(() => gateway.stop());
  return {
    ended: Promise.all(all.map(({ ended }) => ended)).then((ends) => ends.find((end) => end !== 0) ?? 0),
    stop: async (signal) => {
      if (signal === 'SIGKILL') await Promise.all(all.map((each) => each.stop(signal)));
      else for (const each of all) await each.stop(signal);
    },
  };
};

/** Writes the files that nodes with users need, and returns the options that name them. */
const secretsIn = (folder: string, adminPassword: string): string[] =>
  Object.entries({ 'admin-password': adminPassword, 'join-secret': randomBytes(32).toString('hex') }).map(
    ([name, text]) => {
      writeFileSync(join(folder, name), text, { mode: 0o600 });
      return `--${name}-file=${join(folder, name)}`;
    },
  );

/** Nodes and commands are processes of this machine, and all parts of the application run. */
export const realSite = ({ turnMs, ...given }: RealSiteOptions): Site => {
  const { folder, database, logins } = given;
  const secrets = logins === null ? [] : secretsIn(folder, logins.operator.password);
  const login = logins && { TIDELINE_USER: logins.operator.user, TIDELINE_PASSWORD: logins.operator.password };
  // The files of the views import this package.
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(resolve('node_modules/zod'), join(folder, 'node_modules/zod'), 'junction');
  return {
    ...given,
    parts: [orders, payments, billing, carts, mailer, meter, jobs, visits, bank, ...(database ? [rentals] : [])],
    isBusy: true,
    memoryBytesMax: 48 * 1024 * 1024,
    turnMs: () => turnMs,
    launch: (launch) => {
      const file = join(folder, `${launch.name}-views.ts`);
      writeFileSync(file, launch.views);
      const whole = { ...launch, args: [...launch.args, ...secrets, `--views=${file}`] };
      return launch.programs === 'separate'
        ? startSeparatePrograms(folder, whole)
        : startProgram('standalone', folder, whole);
    },
    emptyDisk: (name) => rmSync(join(folder, name), { recursive: true, force: true }),
    writeFile: writeFileSync,
    tideline: (args, addresses) => runTideline(args, { TIDELINE_ADDRESS: addresses.join(), ...login }),
  };
};
