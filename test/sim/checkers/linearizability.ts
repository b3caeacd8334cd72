import { checkLinearizability, type Operation } from '../../support/linearizability.js';
import { must } from '../violation.js';
import type { ForgottenKeys } from './forgotten-keys.js';

const STEPS_MAX = 2_000_000;

/** 19: the clients' history, through any gateways, is linearizable key by key. A search that exceeds its steps is a failure. */
export class LinearizabilityChecker {
  readonly operations: Operation[] = [];
  private readonly byIdempotencyKey = new Map<string, Operation>();

  constructor(private readonly forgottenKeys: ForgottenKeys) {}

  add(operation: Operation, idempotencyKey: string | null): void {
    this.operations.push(operation);
    if (idempotencyKey !== null) this.byIdempotencyKey.set(idempotencyKey, operation);
  }

  /** Returns one more operation for each time that a log has rightly stored a write again. The client got at most one of the answers. */
  private get repeats(): Operation[] {
    return [...this.byIdempotencyKey].flatMap(([idempotencyKey, operation]) => {
      const repeat: Operation = { ...operation, output: { kind: 'unknown' }, returnedAt: Number.POSITIVE_INFINITY };
      return Array.from({ length: this.forgottenKeys.repeatsOf(idempotencyKey) }, () => repeat);
    });
  }

  end(): void {
    const verdict = checkLinearizability([...this.operations, ...this.repeats], STEPS_MAX);
    must(verdict.verdict === 'linearizable', 19, () =>
      verdict.verdict === 'illegal'
        ? `no order of the operations on key ${verdict.key} explains what was seen:\n${verdict.operations
            .map(
              (o) =>
                `    client ${o.client} ${o.invokedAt.toFixed(3)} … ${o.returnedAt.toFixed(3)} ${JSON.stringify(o.input)} → ${JSON.stringify(o.output)}`,
            )
            .join('\n')}`
        : `the search for an order of the operations on key ${verdict.verdict === 'undecided' ? verdict.key : ''} was given up`,
    );
  }
}
