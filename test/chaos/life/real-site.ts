import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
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
import { visits } from './parts/visits.js';
import type { Site } from './site.js';

/** Nodes and commands are processes of this machine, and all parts of the application run. Each writer pauses for `turnMs`. */
export const realSite = (folder: string, basePort: number, turnMs: number): Site => ({
  folder,
  basePort,
  parts: [orders, payments, billing, carts, mailer, meter, jobs, visits, bank],
  memoryBytesMax: 48 * 1024 * 1024,
  turnMs: () => turnMs,
  launch: ({ name, basePort: port, args, views }) => {
    const file = join(folder, `${name}-views.ts`);
    writeFileSync(file, views);
    const options = { nodes: 1, split: false, dataDir: folder, basePort: port };
    const node = new LaunchedProcess(name, 'standalone', port, [...args, `--views=${file}`], options);
    node.start();
    return {
      ended: once(node.child!, 'exit').then(([code, signal]) => (code ?? signal) as number | string),
      stop: (signal) => node.stop(signal),
    };
  },
  emptyDisk: (name) => rmSync(join(folder, name), { recursive: true, force: true }),
  writeFile: writeFileSync,
  tideline: (args, addresses) => runTideline(args, { TIDELINE_ADDRESS: addresses.join() }),
});
