import { TidelineError, isTidelineError, randomBelow, randomChance, type Rng } from '#kernel';
import type { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { ask } from '../ask.js';
import type { Machine } from '../machine.js';
import { oneOf } from '../swarm.js';
import type { World } from '../world.js';

const PATIENCE_MS = 4000;
const ATTEMPTS_MAX = 12;
const RETRY_MS_MAX = 100;
const DELAY_MS_MAX = 1500;

type Request<T> = (gateway: GatewayServices) => Promise<T>;

/** Turns an error of the cluster into null, and lets all others end the run. */
export const orNull = (error: unknown): null => {
  if (error instanceof TidelineError) return null;
  throw error;
};

/** A client's connection, for clients that are written as async functions. It stays with a gateway until a request fails there. */
export class Caller {
  /** The share of requests that are given up at once, and arrive after their retries. */
  delayRate = 0;
  /** The number of requests that may still take effect, since no answer has excluded that. */
  unanswered = 0;
  private machine: Machine | null = null;

  constructor(
    private readonly world: World,
    private readonly owner: number,
    private readonly rng: Rng,
  ) {}

  sleep(msMax: number, msMin = 1): Promise<void> {
    return new Promise((resolve) => this.world.queue.after(msMin + randomBelow(this.rng, msMax), this.owner, resolve));
  }

  /** Sends the request once, to any gateway. */
  any<T>(request: Request<T>): Promise<T> {
    return this.sendTo(oneOf(this.rng, this.world.machines), request);
  }

  /** Repeats the request while its errors allow that, up to a limit. */
  async retried<T>(request: Request<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const machine = (this.machine ??= oneOf(this.rng, this.world.machines));
      try {
        return await this.sendTo(machine, request);
      } catch (error) {
        if (!(error instanceof TidelineError) || !(error.retriable || error.outcome === 'unknown')) throw error;
        const { machines } = this.world;
        // Random choices would sometimes miss the coordinator in all attempts.
        if (error.code === 'not-leader') this.machine = machines[(machines.indexOf(machine) + 1) % machines.length];
        else if (!isTidelineError(error, 'rebalancing') && !isTidelineError(error, 'transaction-open'))
          this.machine = null;
        if (attempt === ATTEMPTS_MAX) throw error;
      }
      await this.sleep(RETRY_MS_MAX);
    }
  }

  private sendTo<T>(machine: Machine, request: Request<T>): Promise<T> {
    const { world, owner, rng } = this;
    if (!machine.isUp) return Promise.reject(new TidelineError('no-leader', 'the connection is refused'));
    if (randomChance(rng, this.delayRate)) {
      const arrive = (): unknown => machine.gateway && request(machine.gateway).catch(orNull);
      world.queue.after(randomBelow(rng, DELAY_MS_MAX), machine.id, arrive);
      this.unanswered++;
      return Promise.reject(new TidelineError('connection-lost', 'the request is delayed'));
    }
    return new Promise((resolve, reject) =>
      ask(
        { world, owner, rng, machine, patienceMs: PATIENCE_MS },
        ({ gateway }) => gateway && request(gateway),
        (answer) => {
          if (!(answer instanceof TidelineError)) return resolve(answer);
          if (answer.outcome === 'unknown') this.unanswered++;
          // A gateway reports a defect of its own with this code.
          reject(answer.code === 'internal' ? (answer.cause ?? answer) : answer);
        },
      ),
    );
  }
}
