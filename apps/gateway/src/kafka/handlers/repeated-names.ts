import { ConcurrencyLimit } from '#kernel';

/* A request may name one topic, partition or group many thousand times. Each mention gets its answer, but must not hold its own copy of it. */

/** Returns a function that calls `make` once for each name, and gives every further caller the same result. */
export const oncePerName = <Name, Result>(make: (name: Name) => Result): ((name: Name) => Result) => {
  const results = new Map<Name, Result>();
  return (name) => {
    if (!results.has(name)) results.set(name, make(name));
    return results.get(name)!;
  };
};

/** Returns a function that runs the tasks of one name one after the other. It is for mentions that may differ in what they ask. */
export const turnsByName = (): (<Result>(name: string, task: () => Promise<Result>) => Promise<Result>) => {
  const turnsOf = oncePerName<string, ConcurrencyLimit>(() => new ConcurrencyLimit(1));
  return (name, task) => turnsOf(name).take(task);
};
