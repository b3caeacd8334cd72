import type { ClusterDescription } from '#command-log';
import { THIS_PROGRAM } from '#kernel';
import type { Projection } from '#views';
import { must } from '../violation.js';

const INVARIANT = 62;

/** 62: a cluster that one release has founded never uses the rules of an earlier one. */
export class FoundingLevelChecker {
  private wrong: string | null = null;

  /** Descriptions come through an Observable, which would swallow a violation. So `check` reports it. */
  described(node: number, { level, topics }: ClusterDescription): void {
    if (topics.length > 0 && level < THIS_PROGRAM.level) this.wrong ??= `node ${node} knows topics at level ${level}`;
  }

  check(): void {
    must(this.wrong === null, INVARIANT, () => this.wrong!);
  }

  projected(node: number, { map: { rule } }: Projection): void {
    must(!rule.mayBeOld, INVARIANT, () => `a projection on node ${node} follows the rule of 0.1.0`);
    must(rule.changeOffset === 0, INVARIANT, () => `a log has a rule-change record at ${rule.changeOffset}`);
  }
}
