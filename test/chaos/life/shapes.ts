/* The clusters on which the life runs. Each has its own start, may begin with chores of its own, and has its own disaster. */
import type { Cluster } from '#api';
import { THIS_PROGRAM } from '#kernel';
import { CHORES, DEPLOY, type Chore } from './chores.js';
import type { Backup, Operator } from './operator.js';
import { PREVIOUS_RELEASE } from './real-site.js';
import type { Site } from './site.js';

export interface Shape {
  readonly logins?: Site['logins'];
  /** Founds the cluster. */
  readonly start: Chore;
  /** These chores are done once, in this order, before the usual ones. */
  readonly chores?: Readonly<Record<string, Chore>>;
  /** A long life ends with this, while the application is stopped. */
  readonly disaster: { readonly name: string; readonly recover: Chore };
}

const restoreCluster =
  (restore: (operator: Operator, backup: Backup) => Promise<void>): Chore =>
  async (operator) => {
    const backup = await operator.backUp();
    await Promise.all(operator.nodes.map((node) => node.stop()));
    await restore(operator, backup);
    operator.model = backup.model;
  };

const plain: Shape = {
  start: (operator) => operator.startAll(),
  disaster: {
    name: 'restored cluster',
    recover: restoreCluster((operator, backup) => operator.restore(backup, operator.nodes)),
  },
};

/** The application may write its topics and use its groups, and may only read the other views. BullMQ's keys are in `default`. */
const WRITTEN =
  'orders payments ledger carts usage clicks accounts transfers turnover riders rentals rental-steps billing mailer default';
const logins = {
  operator: { user: 'admin', password: 'secret of the operator' },
  application: { user: 'shop', password: 'secret of the application' },
};

const users: Shape = {
  ...plain,
  logins,
  start: async (operator) => {
    await operator.startAll();
    const { user, password } = logins.application;
    const allow = ['read *', ...WRITTEN.split(' ').map((topic) => `write ${topic}`)];
    await operator.nodes[0].call('/v1/users', { name: user, password, allow });
  },
};

/** Each machine runs a log node, a materializer and a gateway. */
const programs: Shape = {
  start: (operator) => {
    for (const machine of operator.machines) if (machine !== operator.beside) machine.programs = 'separate';
    return operator.startAll();
  },
  disaster: {
    name: 'restored cluster',
    // This follows docs/backup.md#the-new-cluster: the programs join a restored standalone node, which is then removed.
    recover: restoreCluster(async (operator, backup) => {
      const { beside, nodes } = operator;
      beside.args = [];
      await operator.restore(backup, [beside]);
      operator.nodes = [beside];
      for (const node of nodes) {
        node.emptyDisk();
        await operator.addNode(node);
      }
      await operator.remove(beside);
    }),
  },
};

const setRegion = ({ machines }: Operator, region: string): void => {
  for (const machine of machines.slice(0, -1)) machine.args = [`--region=${region}`];
};

/** Three nodes are at home in `eu`, and one is in `us`. */
const regions: Shape = {
  start: async (operator) => {
    const far = operator.machines.at(-2)!;
    setRegion(operator, 'eu');
    far.args = ['--region=us'];
    await operator.startAll();
    await operator.addNode(far);
    operator.farNodes = [far];
  },
  chores: {
    'lost far region': async (operator) => {
      const [far] = operator.farNodes;
      await far.kill();
      operator.nodes = operator.homeNodes;
      await operator.untilStatus('shows', 'node-away');
      for (const name of [DEPLOY, 'split']) await CHORES[name](operator);
      await operator.addNode(far);
    },
  },
  disaster: {
    name: 'lost home',
    // This follows docs/regions.md#home-is-lost. The far node has been compared with the model just before, so it has every write.
    recover: async (operator) => {
      const lost = operator.homeNodes;
      await Promise.all(lost.map((node) => node.kill()));
      operator.nodes = operator.farNodes;
      operator.farNodes = [];
      await operator.tideline('cluster recover --lost eu --yes');
      setRegion(operator, 'us');
      for (const node of lost.slice(1)) {
        node.emptyDisk();
        await operator.addNode(node);
      }
    },
  },
};

/** The nodes begin with the previous release, and the application with the features that it has. */
const upgrade: Shape = {
  ...plain,
  start: (operator) => {
    if (process.env[PREVIOUS_RELEASE] === undefined) throw new Error(`${PREVIOUS_RELEASE} must name a built checkout`);
    for (const node of operator.nodes) node.programs = 'previous release';
    operator.release = { ...operator.release, hasLevel9: false };
    operator.takesDeploys = false;
    return operator.startAll();
  },
  chores: {
    'upgrade taken back': async (operator) => {
      const upgraded = operator.shuffled(operator.nodes).slice(1);
      for (const node of upgraded) await operator.restart(node, 'standalone');
      await CHORES['split'](operator);
      for (const node of upgraded) await operator.restart(node, 'previous release');
    },
    // This follows docs/upgrades.md#from-060, and docs/changing.md#turning-deploys-on-and-off.
    upgrade: async (operator) => {
      for (const node of operator.shuffled(operator.nodes)) await operator.restart(node, 'standalone');
      await operator.until(async () => {
        const { level } = await operator.ask<Cluster>('cluster status');
        return level === THIS_PROGRAM.level ? [] : [`the level stays ${level}`];
      });
      operator.takesDeploys = true;
      await operator.restartInTurn();
      await operator.deploy({});
      await operator.deploy({ hasLevel9: true });
    },
  },
};

export const SHAPES: Readonly<Record<string, Shape>> = { plain, users, programs, regions, upgrade };
