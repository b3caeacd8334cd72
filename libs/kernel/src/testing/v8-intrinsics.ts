import { setFlagsFromString } from 'node:v8';
import { compileFunction } from 'node:vm';

/** Runs a script that calls V8's own functions for tests, whose names begin with `%`. */
export const runWithIntrinsics = (script: string, variables: Record<string, unknown> = {}): void => {
  setFlagsFromString('--allow-natives-syntax');
  try {
    compileFunction(script, Object.keys(variables))(...Object.values(variables));
  } finally {
    setFlagsFromString('--no-allow-natives-syntax');
  }
};
