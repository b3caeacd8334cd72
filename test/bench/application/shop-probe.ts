import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { SERVER_NODE_FLAGS } from '../../../apps/cli/src/node-flags.js';
import { stopAll } from '../processes.js';
import { differencesOf, modelOf, type Views } from './model.js';
import type { ShopSystem } from './run.js';
import type { Change, Tables } from './shop.js';

export type ProbeName = 'db-ivm' | 'bare';

/** A peer in the process of probe.ts. The messages to and from that process are not measured. */
export class ShopProbe implements ShopSystem {
  private readonly child: ChildProcess;
  private readonly ended = new AbortController();
  private usedSeconds = 0;

  constructor(name: ProbeName) {
    // Only the advanced serialization can send a `Map`.
    this.child = fork(new URL('probe.js', import.meta.url), [name], {
      execArgv: [...SERVER_NODE_FLAGS],
      serialization: 'advanced',
    });
    this.child.once('exit', (code) => this.ended.abort(new Error(`the probe of ${name} ended with ${code}`)));
  }

  /** The peer gets all rows in one batch, so that it computes each group only once. */
  build(rows: readonly Change[]): Promise<number> {
    return this.cpuSecondsOf('build', () => this.apply(rows));
  }

  async apply(batch: readonly Change[]): Promise<void> {
    this.usedSeconds += await this.ask<number>(batch);
  }

  cpuSeconds(): number {
    return this.usedSeconds;
  }

  async cpuSecondsOf(_name: string, work: () => Promise<void>): Promise<number> {
    const before = this.usedSeconds;
    await work();
    return this.usedSeconds - before;
  }

  async differences(tables: Tables): Promise<string[]> {
    return differencesOf(await this.ask<Views>('views'), modelOf(tables));
  }

  stop(): Promise<void> {
    return stopAll([this.child]);
  }

  private async ask<Reply>(message: readonly Change[] | 'views'): Promise<Reply> {
    const { signal } = this.ended;
    signal.throwIfAborted();
    this.child.send(message);
    const [reply] = await once(this.child, 'message', { signal });
    return reply as Reply;
  }
}
