/** Functions that close some descriptors of this process, and return false if they have none to close. */
const remedies = new Set<() => boolean>();

/** Calls `remedy` whenever a file cannot be opened for lack of descriptors. Returns a function that ends this. */
export const whenShortOfFiles = (remedy: () => boolean): (() => void) => {
  remedies.add(remedy);
  return () => remedies.delete(remedy);
};

/** Runs a call that needs a descriptor, and repeats it after each remedy. */
export const withDescriptor = <Result>(call: () => Result): Result => {
  for (;;) {
    try {
      return call();
    } catch (thrown) {
      const error = thrown as NodeJS.ErrnoException;
      if (error.code !== 'EMFILE') throw error;
      if ([...remedies].some((remedy) => remedy())) continue;
      error.message += '; raise the limit on open files (ulimit -n)';
      throw error;
    }
  }
};
