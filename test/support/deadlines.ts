/** A deadline that even a very busy machine keeps. */
export const DEADLINE_MS = 120_000;
/** The options that give a client that deadline. */
export const LONG_DEADLINES = { timeoutMs: DEADLINE_MS, connectTimeoutMs: DEADLINE_MS };
