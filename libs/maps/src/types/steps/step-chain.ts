import { SMALL_RECORD_BYTES_MAX } from '#kernel';
import { STEPS, encodeOp } from '#wire';
import { encodeStep, type Step } from './step.js';

/** The steps taken on an entry. Adding one copies nothing, and leaves the earlier chain as it is. */
export interface StepChain {
  readonly last: Step;
  readonly earlier: StepChain | null;
}

/** Steps share a record up to this size, which leaves room for its key and headers. A larger step has a record of its own. */
export const STEP_BYTES_MAX = SMALL_RECORD_BYTES_MAX - 32 * 1024;
/** The most bytes of a step's flags, time to live and lengths. */
const STEP_FRAME_BYTES = 16;

export const bytesOfStep = ({ op, value, contentType }: Step): number =>
  STEP_FRAME_BYTES + (op?.length ?? 0) + (value?.length ?? 0) + (contentType?.length ?? 0);

/** Returns the ops of the records that take these steps, in their order. */
export const stepsOps = (chain: StepChain): Buffer[] => {
  const steps: Step[] = [];
  for (let link: StepChain | null = chain; link !== null; link = link.earlier) steps.push(link.last);
  const parts: Buffer[][] = [];
  let bytes = Infinity;
  for (const step of steps.reverse()) {
    if (bytes + bytesOfStep(step) > STEP_BYTES_MAX) {
      parts.push([]);
      bytes = 0;
    }
    bytes += bytesOfStep(step);
    parts[parts.length - 1].push(encodeStep(step));
  }
  return parts.map((part) => encodeOp(STEPS, part));
};
