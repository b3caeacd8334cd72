/** Gives exported classes and functions the names that they are exported by. A bundler may have renamed them, and Nest shows these names. */
export const restoreNames = (exported: object): void => {
  for (const [name, value] of Object.entries(exported))
    if (typeof value === 'function') Object.defineProperty(value, 'name', { value: name });
};
