import { isTidelineError } from '#kernel';
import { Boundary, Overrun } from '../boundary/boundary.js';
import type { Subject } from '../boundary/running-call.js';
import { invalidValue } from './topic-values.js';
import { placeOfTopic, type DeclaredTopic } from './topic.js';

interface Checked {
  readonly key?: Uint8Array | null | undefined;
  readonly type?: string | null | undefined;
}

const boundaries = new WeakMap<DeclaredTopic, Boundary>();

/** The subject of a write. Its key is decoded only if something goes wrong. */
class Written implements Subject {
  readonly logTime = null;

  constructor(private readonly bytes: Checked['key']) {}

  get key(): string | null {
    return this.bytes ? Buffer.from(this.bytes).toString() : null;
  }
}

/** Runs a check of a write inside the boundary. @throws what it throws · TidelineError `invalid-value` with `isStopped` */
export const withinSchemas = <Result>(declared: DeclaredTopic, record: Checked, check: () => Result): Result => {
  let boundary = boundaries.get(declared);
  if (boundary === undefined) {
    boundary = new Boundary({ kind: 'topic', name: declared.name, declaredAt: placeOfTopic(declared) }, [
      declared.name,
    ]);
    boundaries.set(declared, boundary);
  }
  try {
    return boundary.run(new Written(record.key), check);
  } catch (thrown) {
    if (isTidelineError(thrown, 'invalid-value') && thrown.cause !== undefined)
      thrown.message += `, at ${boundary.failureOf(thrown).place}`;
    if (!(thrown instanceof Overrun)) throw thrown;
    const problem = `in its schema, ${thrown.message}${thrown.place === null ? '' : `, at ${thrown.place}`}`;
    const error = invalidValue(
      declared,
      { key: record.key ?? null, type: record.type ?? null },
      { field: null, problem },
    );
    Object.assign(error.details, { isStopped: true });
    throw error;
  }
};
