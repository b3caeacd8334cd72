import type { Operation, OperationInput, OperationOutput } from '../support/linearizability.js';

/** The clients' operations on keys with their results, in the order in which they returned. */
export class History {
  private readonly byKey = new Map<string, Operation[]>();
  /** The keys of rejected writes, by value. No read may return such a value. */
  readonly refused = new Map<string, string>();
  operations = 0;

  add(operation: Operation): void {
    const list = this.byKey.get(operation.key);
    if (list) list.push(operation);
    else this.byKey.set(operation.key, [operation]);
    this.operations++;
  }

  get keys(): readonly string[] {
    return [...this.byKey.keys()];
  }

  of(key: string): readonly Operation[] {
    return this.byKey.get(key) ?? [];
  }

  /** Returns all operations, prepared for the checker by `withFewerUnknowns`. */
  withFewerUnknowns(): Operation[] {
    return [...this.byKey.values()].flatMap(withFewerUnknowns);
  }
}

const valueWritten = (input: OperationInput): string | null =>
  input.kind === 'put' || input.kind === 'put-if-absent' ? input.value : null;

/**
 * Returns a history with fewer unknown outcomes, which keeps the search short. It is linearizable exactly if the original is, provided that
 * every written value is unique.
 * - A write of unknown outcome whose value was read took effect before that read returned.
 * - A put of unknown outcome whose value was never read is left out, unless a failed put-if-absent could have seen it:
 *   no read came between it and the next write, so no result depends on it.
 */
export const withFewerUnknowns = (operations: readonly Operation[]): Operation[] => {
  const readBy = new Map<string, number>();
  let lastFailedCondition = Number.NEGATIVE_INFINITY;
  for (const { output, returnedAt } of operations) {
    if (output.kind === 'value' && output.value !== null)
      readBy.set(output.value, Math.min(returnedAt, readBy.get(output.value) ?? Number.POSITIVE_INFINITY));
    if (output.kind === 'condition-failed') lastFailedCondition = Math.max(lastFailedCondition, returnedAt);
  }
  return operations.flatMap((operation) => {
    if (operation.output.kind !== 'unknown') return [operation];
    const value = valueWritten(operation.input);
    if (value === null) return operation.input.kind === 'get' ? [] : [operation];
    const seenAt = readBy.get(value);
    const done: OperationOutput = { kind: 'done' };
    if (seenAt !== undefined) return [{ ...operation, output: done, returnedAt: seenAt }];
    return lastFailedCondition < operation.invokedAt ? [] : [operation];
  });
};
