import type { IntakeDrainAnswer, IntakeTimeAnswer, IntakeTimeRequest } from '#wire';

/** How an intake stands with one topic, as far as it knows without asking its source. */
export interface FollowerLag {
  /** Whether the topic may lack changes that are older than a moment. */
  readonly isBehind: boolean;
  /** Whether the status has a problem of the intake that says why. */
  readonly hasProblem: boolean;
  /** Why default reads are refused at once, or null. */
  readonly refusal: string | null;
}

/** The intake of one topic, on the node that runs it. Each source implements this interface in its own folder. */
export interface TopicFollower {
  readonly lag: FollowerLag;
  /** See `intakeServiceV1.drainIntake`. */
  drain(timeoutMs: number): Promise<IntakeDrainAnswer>;
  /** See `intakeServiceV1.intakeTime`. */
  time(request: IntakeTimeRequest): Promise<IntakeTimeAnswer>;
  /** Accepts that the topic lacks some of the source's records. Returns whether the topic had such a gap. */
  acceptGap(): Promise<boolean>;
}
