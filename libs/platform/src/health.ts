/**
 * Liveness and readiness. `/livez` succeeds while the process answers at all, because a restart does not help a node that waits for its
 * peers. `/readyz` fails only when another node would serve better: a load balancer must never be left without nodes by a fault that all share.
 */
import { afterRunningTime, systemScheduler, type Scheduler } from '#kernel';
import type { Stop } from './stop.js';

export interface CheckResult {
  readonly ok: boolean;
  /** The reason, or what the check saw, in a few words. */
  readonly detail?: string;
  /** The check fails, but other nodes would serve no better. It is listed, and the node stays ready. */
  readonly shared?: true;
}

/** The result of a check whose faults never take a node out of service. */
export const sharedCheck = (faults: readonly string[], detail?: string): CheckResult =>
  faults.length === 0 ? { ok: true, detail } : { ok: false, shared: true, detail: faults.join('; ') };

export type HealthCheck = () => CheckResult | Promise<CheckResult>;

/** The checks users rely on by name; an app registers those that apply to it, and may add others. */
export type CheckName = 'leader' | 'storage' | 'view-lag' | 'catalog' | (string & {});

export interface ReadyReport {
  readonly status: 'ready' | 'not-ready';
  readonly checks?: ReadonlyArray<{ readonly name: string } & CheckResult>;
}

export interface HealthAnswer<Body> {
  readonly status: 200 | 503;
  readonly body: Body;
}

/** A check that takes longer has failed, so that a probe never hangs. */
const CHECK_TIMEOUT_MS = 1000;

export class HealthRegistry {
  readonly #checks = new Map<string, HealthCheck>();

  constructor(
    private readonly scheduler: Scheduler = systemScheduler,
    private readonly stop?: Stop,
  ) {}

  /** Returns a function that removes the check. A second check of the same name replaces the first. */
  register(name: CheckName, check: HealthCheck): () => void {
    this.#checks.set(name, check);
    return () => {
      if (this.#checks.get(name) === check) this.#checks.delete(name);
    };
  }

  live(): HealthAnswer<{ readonly status: 'live' }> {
    return { status: 200, body: { status: 'live' } };
  }

  /** Failed checks are always listed, passed checks only with `verbose`. */
  async ready({ verbose }: { readonly verbose: boolean }): Promise<HealthAnswer<ReadyReport>> {
    const results = await Promise.all(
      [...this.#checks].map(async ([name, check]) => ({ name, ...(await this.#run(check)) })),
    );
    if (this.stop?.hasBegun) results.push({ name: 'shutdown', ok: false, detail: 'the node is stopping' });
    const ready = results.every(({ ok, shared }) => ok || shared === true);
    const checks = verbose ? results : results.filter((result) => !result.ok);
    return {
      status: ready ? 200 : 503,
      body: { status: ready ? 'ready' : 'not-ready', ...(checks.length > 0 && { checks }) },
    };
  }

  #run(check: HealthCheck): Promise<CheckResult> {
    return new Promise((resolve) => {
      const cancel = afterRunningTime(this.scheduler, CHECK_TIMEOUT_MS, () =>
        resolve({ ok: false, detail: `no answer within ${CHECK_TIMEOUT_MS} ms` }),
      );
      const settle = (result: CheckResult): void => {
        cancel();
        resolve(result);
      };
      const fail = (error: unknown): void =>
        settle({ ok: false, detail: error instanceof Error ? error.message : String(error) });
      try {
        Promise.resolve(check()).then(settle, fail);
      } catch (error) {
        fail(error);
      }
    });
  }
}
