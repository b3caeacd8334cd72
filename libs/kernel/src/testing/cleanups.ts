/** The test runner calls these functions after the current test, the last one first. */
export const cleanups: (() => Promise<void> | void)[] = [];
