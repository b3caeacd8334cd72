/** An invariant does not hold. `invariant` is its number in test/sim/README.md. */
export class Violation extends Error {
  constructor(
    readonly invariant: number,
    message: string,
  ) {
    super(message);
    this.name = 'Violation';
  }
}

/** The first violation of the run. It is kept because a promise might turn it into an ordinary error answer. */
let found: Violation | null = null;

export function must(condition: boolean, invariant: number, message: string | (() => string)): asserts condition {
  if (condition) return;
  const violation = new Violation(invariant, typeof message === 'string' ? message : message());
  found ??= violation;
  throw violation;
}

/** Runs a check whose violation `must` keeps until the end of the step. */
export const quietly = (check: () => void): void => {
  try {
    check();
  } catch {
    // See rethrowViolation.
  }
};

/** Throws the first violation of the run, even if it was caught. */
export const rethrowViolation = (): void => {
  if (found !== null) throw found;
};

export const forgetViolations = (): void => {
  found = null;
};
