import { main } from '../../../apps/cli/src/main.js';
import type { Ended } from '../../support/command-line.js';
import type { SimulatedProcess } from './simulated-process.js';
import type { Simulation } from './simulation.js';

/** Runs a program as a process of its own. It ends with 1 if it throws. */
export const runProgram = async (
  simulation: Simulation,
  program: () => Promise<unknown>,
  process = simulation.spawn('tideline'),
): Promise<Ended> => {
  process.scheduler.defer(() => {
    program().then(
      // The simulation takes the exit code over at the end of each event.
      () => process.scheduler.defer(() => process.exit(process.exitCode)),
      (error: Error) => {
        process.print('stderr', error.message);
        process.exit(1);
      },
    );
  });
  return { code: Number(await process.ended), ...process.output };
};

/** Runs the real command line. The command must touch no file. */
export const runCommand = (
  simulation: Simulation,
  args: readonly string[],
  process?: SimulatedProcess,
): Promise<Ended> => runProgram(simulation, () => main(['node', 'tideline', ...args]), process);
