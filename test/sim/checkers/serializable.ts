import { GUARD, decodeGuard, decodeOp } from '#wire';
import { must } from '../violation.js';
import { isShown, type StoredRecord } from './transaction-logs.js';

/** A transaction, a plain put or a linearizable read, as its client knows it. */
export interface Operation {
  readonly name: string;
  /** The offset of the entry that it has found under each key; 0 for none. */
  readonly reads: ReadonlyMap<string, number>;
  /** The number of its records. Each has the name as its value. */
  readonly records: number;
  state: 'asked' | 'done' | 'refused';
}

/** Returns the records of one log that take effect. `offsets` has the offset of each key's entry, and is kept up. */
const effective = (log: readonly StoredRecord[], offsets: Map<string, number>): StoredRecord[] => {
  let skipped = 0;
  return log.filter((record) => {
    const op = record.op && decodeOp(record.op);
    if (!isShown(record) || skipped-- > 0) return false;
    if (op?.name !== GUARD) return offsets.set(record.key, record.offset);
    const { conditions, records } = decodeGuard(op.args);
    const holds = conditions.every(
      ({ key, condition }) => (offsets.get(String(key)) ?? 0) === ('offset' in condition ? condition.offset : 0),
    );
    skipped = holds ? 0 : records;
    return false;
  });
};

/**
 * 78: transactions and linearizable reads have one serial order, in which each follows those that were answered before it was sent. Plain
 * puts are in that order too, but may follow what was sent after their answer. The logs give the order of each key's versions, so the
 * order exists if the graph of dependencies has no cycle.
 */
export class SerializabilityChecker {
  readonly operations = new Map<string, Operation>();
  /** For each operation or moment, those that must follow it. */
  private readonly after = new Map<string, string[]>();
  private moments = 0;

  /** Notes an operation as it is sent. A read adds to `reads` when it is answered. */
  send(kind: string, reads: Operation['reads'], records: number): Operation {
    const operation: Operation = { name: `${kind}@${this.operations.size}`, reads, records, state: 'asked' };
    this.operations.set(operation.name, operation);
    this.order(`moment ${this.moments}`, operation.name);
    return operation;
  }

  answer(operation: Operation, isOrdered = true): void {
    operation.state = 'done';
    if (!isOrdered) return;
    this.order(`moment ${this.moments}`, `moment ${++this.moments}`);
    this.order(operation.name, `moment ${this.moments}`);
  }

  /**
   * Checks the whole run, and returns the operations that have taken effect. `entries` are the logs of the keys, each parent before its
   * children; `others` are further logs with records of the operations. No transaction may be open.
   */
  end(entries: readonly (readonly StoredRecord[])[], others: readonly (readonly StoredRecord[])[]): Operation[] {
    const offsets = new Map<string, number>();
    const writes = entries.flatMap((log) => effective(log, offsets));
    const effects = this.whole([...writes, ...others.flat().filter(isShown)]);
    const versions = new Map<string, StoredRecord[]>();
    for (const record of writes) {
      if (!versions.has(record.key)) versions.set(record.key, []);
      const ofKey = versions.get(record.key)!;
      if (ofKey.length > 0) this.order(ofKey.at(-1)!.value, record.value);
      ofKey.push(record);
    }
    for (const { name, reads } of effects)
      for (const [key, offset] of reads) {
        const ofKey = versions.get(key) ?? [];
        const at = ofKey.findIndex((record) => record.offset === offset);
        must(at >= 0 || offset === 0, 76, () => `${name} finds ${key} at offset ${offset}, which has no effect`);
        if (at >= 0) this.order(ofKey[at].value, name);
        if (at + 1 < ofKey.length) this.order(name, ofKey[at + 1].value);
      }
    const cycle = this.cycle();
    must(
      cycle === null,
      78,
      () => `each must precede the next: ${cycle!.map((name) => this.describe(name)).join(', ')}`,
    );
    return effects;
  }

  /** 75: all records of an operation take effect once, or none does, as its client is told. */
  private whole(records: readonly StoredRecord[]): Operation[] {
    const counts = new Map<string, number>();
    for (const { value } of records) counts.set(value, (counts.get(value) ?? 0) + 1);
    return [...this.operations.values()].filter(({ name, records: sent, state }) => {
      const count = counts.get(name) ?? 0;
      const isRight = (count === sent && (state !== 'refused' || sent === 0)) || (count === 0 && state !== 'done');
      must(isRight, 75, () => `${name} is ${state}, and ${count} of its ${sent} records take effect`);
      return count > 0 || state === 'done';
    });
  }

  private order(first: string, second: string): void {
    if (first !== second && !this.after.get(first)?.push(second)) this.after.set(first, [second]);
  }

  /** Returns a cycle without its moments, or null. */
  private cycle(): string[] | null {
    const before = new Map<string, Set<string>>();
    for (const [first, seconds] of this.after) {
      if (!before.has(first)) before.set(first, new Set());
      for (const second of seconds) before.set(second, (before.get(second) ?? new Set<string>()).add(first));
    }
    const free = [...before].flatMap(([name, earlier]) => (earlier.size === 0 ? name : []));
    for (const name of free) {
      before.delete(name);
      for (const next of this.after.get(name) ?? [])
        if (before.get(next)?.delete(name) && before.get(next)!.size === 0) free.push(next);
    }
    if (before.size === 0) return null;
    const path: string[] = [];
    for (let [name] = before.keys(); ; [name] = before.get(name)!) {
      const again = path.indexOf(name);
      if (again >= 0) return path.slice(0, again + 1).filter((each) => this.operations.has(each));
      path.unshift(name);
    }
  }

  private describe(name: string): string {
    return `${name} (reads ${JSON.stringify(Object.fromEntries(this.operations.get(name)!.reads))})`;
  }
}
