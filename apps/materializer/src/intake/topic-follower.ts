import type { IntakeDrainAnswer, IntakeTimeAnswer, IntakeTimeRequest } from '#wire';

/** The intake of one topic, on the node that runs it. Each source implements this interface in its own folder. */
export interface TopicFollower {
  /** See `intakeServiceV1.drainIntake`. */
  drain(timeoutMs: number): Promise<IntakeDrainAnswer>;
  /** See `intakeServiceV1.intakeTime`. */
  time(request: IntakeTimeRequest): Promise<IntakeTimeAnswer>;
  /** Accepts that the topic lacks some of the source's records. Returns whether the topic had such a gap. */
  acceptGap(): Promise<boolean>;
}
