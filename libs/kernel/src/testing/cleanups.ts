/** What must be closed after the current test. The test runner calls these, the last one first. */
export const cleanups: (() => Promise<void> | void)[] = [];
