import type { Metrics } from '#platform';
import type { IntakeStatus } from '#wire';

/** A figure that is null has no series. */
const OF_SOURCE = {
  tideline_intake_up: ({ state }) => Number(state === 'following'),
  tideline_intake_lag_seconds: ({ lagMs }) => (lagMs === null ? null : lagMs / 1000),
  tideline_intake_lag_bytes: ({ lagBytes }) => lagBytes,
  tideline_intake_retained_bytes: ({ retainedBytes }) => retainedBytes,
} satisfies Record<string, (status: IntakeStatus) => number | null>;

const OF_TOPIC = {
  tideline_intake_topic_up: ({ state }) => Number(state === 'following'),
  tideline_intake_rows_copied: ({ state, rowsCopied }) => (state === 'copying' ? rowsCopied : null),
  tideline_intake_rows_estimated: ({ state, rowsEstimate }) => (state === 'copying' ? rowsEstimate : null),
} satisfies Record<string, (topic: IntakeStatus['topics'][number]) => number | null>;

/** Exports an intake's figures while this node runs it. Returns the function that ends this. */
export const reportIntakeMetrics = (
  metrics: Metrics,
  intake: { readonly statuses: readonly IntakeStatus[] },
): (() => void) => {
  const stops = [
    ...Object.entries(OF_SOURCE).map(([name, valueOf]) =>
      metrics.collect(name as keyof typeof OF_SOURCE, (gauge) => {
        for (const status of intake.statuses) {
          const value = valueOf(status);
          if (value !== null) gauge.set({ source: status.source }, value);
        }
      }),
    ),
    ...Object.entries(OF_TOPIC).map(([name, valueOf]) =>
      metrics.collect(name as keyof typeof OF_TOPIC, (gauge) => {
        for (const topic of intake.statuses.flatMap(({ topics }) => topics)) {
          const value = valueOf(topic);
          if (value !== null) gauge.set({ topic: topic.name }, value);
        }
      }),
    ),
  ];
  return () => stops.forEach((stop) => stop());
};
