import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TIDELINE } from '../../support/command-line.js';
import { clockAt, startReleaseNode, type ReleaseNode } from '../release-node.js';
import { OPENED_AT, writeViews, type DELAY_MS } from './contents.js';
import { Shop } from './shop.js';

/** A node of the current version on the release's data. Its PostgreSQL hangs up. */
export class ReopenedNode {
  readonly folder = mkdtempSync(join(tmpdir(), 'tideline-0.6.0-'));
  readonly dataDir = join(this.folder, 'data');
  /** The arguments of Node that run `tideline`, on a clock that does not depend on today's date. */
  readonly program = [clockAt(OPENED_AT), TIDELINE];
  shop!: Shop;
  private node?: ReleaseNode;
  private readonly postgres = createServer((socket) => socket.destroy());

  async start(): Promise<void> {
    await once(this.postgres.listen(0, '127.0.0.1'), 'listening');
    await this.restart('long');
  }

  async restart(delay: keyof typeof DELAY_MS): Promise<void> {
    await this.node?.stop();
    const options = ['--data-dir', this.dataDir, '--views', writeViews(this.folder, delay)];
    const url = `postgres://postgres@127.0.0.1:${(this.postgres.address() as AddressInfo).port}/postgres`;
    this.node = await startReleaseNode([...this.program, 'start', ...options, '--postgres', url]);
    this.shop = new Shop(this.node.basePort);
  }

  async close(): Promise<void> {
    await this.node?.stop();
    this.postgres.close();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
