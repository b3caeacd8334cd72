import { TidelineError, randomBelow, toTidelineError, type Rng } from '#kernel';
import type { Machine } from './machine.js';
import type { World } from './world.js';

interface Asker {
  readonly world: World;
  /** The owner of the caller's events, which is also its address on the network. */
  readonly owner: number;
  readonly rng: Rng;
  readonly patienceMs: number;
  /** The machine to ask in place of a random one. */
  readonly machine?: Machine;
}

/** Sends one request to a random machine; `done` gets the answer or an error. `run` returns null if the process is down. */
export const ask = <T>(
  { world, owner, rng, patienceMs, machine: given }: Asker,
  run: (machine: Machine) => Promise<T> | null,
  done: (answer: T | TidelineError) => void,
): void => {
  const { network, queue, machines } = world;
  const machine = given ?? machines[randomBelow(rng, machines.length)];
  let isOver = false;
  const end = (answer: T | TidelineError): void => {
    if (isOver) return;
    isOver = true;
    cancel();
    done(answer);
  };
  const lost = (): void => end(new TidelineError('connection-lost', 'the connection ended'));
  const cancel = queue.after(patienceMs, owner, lost);
  const arrive = (): void => {
    const { life } = machine;
    const answer = (value: T | TidelineError): void => {
      if (machine.life === life) network.message(machine.id, owner, () => end(value), lost);
    };
    run(machine)?.then(answer, (error: unknown) => answer(toTidelineError(error)));
  };
  network.message(owner, machine.id, arrive, lost);
};
