import { setTimeout as pause } from 'node:timers/promises';
import type { Journal } from './journal.js';
import type { LifeNode } from './nodes.js';
import type { Site } from './site.js';

const READY_NODES_MIN = 2;

/** Asks `/readyz` of all nodes, as a load balancer does. Fewer than two ready nodes are a problem. */
export class ReadinessWatch {
  private isStopped = false;
  private readonly watching: Promise<void>;

  constructor(
    private readonly cluster: { readonly nodes: readonly LifeNode[]; readonly site: Site; readonly isAllDown: boolean },
    private readonly journal: Journal,
  ) {
    this.watching = this.watch();
  }

  private async watch(): Promise<void> {
    for (; !this.isStopped; await pause(this.cluster.site.turnMs())) {
      if (this.cluster.isAllDown) continue;
      const answers = await Promise.all(this.cluster.nodes.map((node) => node.whyUnready()));
      const reasons = answers.filter((reason) => reason !== null);
      if (answers.length - reasons.length < READY_NODES_MIN && !this.cluster.isAllDown)
        this.journal.problem(`fewer than ${READY_NODES_MIN} nodes are ready: ${reasons.join('; ')}`);
    }
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.watching;
  }
}
