/** The part of redlock that the tests use. Its own types cannot be resolved from ES modules. */
declare module 'redlock' {
  import type { Redis } from 'ioredis';

  interface Lock {
    extend(durationMs: number): Promise<Lock>;
    release(): Promise<unknown>;
  }
  export default class Redlock {
    constructor(clients: readonly Redis[], settings: { readonly retryCount: number });
    acquire(resources: readonly string[], durationMs: number): Promise<Lock>;
  }
}
