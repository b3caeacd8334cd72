import type { Offset } from '#kernel';
import { first } from 'rxjs';
import type { PartitionStart } from '../partition/starting/partition-start.js';

/** Rebuilds a view whose log does not go on as the view has applied it. */
export const followLogChanges = (start: PartitionStart): void => {
  start.opened.subscribe((partition) => {
    const wrongAfter = (goodThrough: Offset, reason: string): void => {
      if (!partition.isClosed) void start.rebuild({ fault: { partition, reason, goodThrough } });
    };
    // The log no longer has the view's next offset, so the view goes on from a later snapshot.
    partition.trimmed.subscribe(() => {
      if (!start.isNewest(partition)) return;
      // Kafka trims without waiting for any snapshot, so none may come. The projection is withdrawn, and its readers get the reason.
      const isStranded = partition.external !== null && partition.projection !== null;
      const fault = { partition, reason: 'Kafka has removed events that it has not read' };
      const hasBegun = !isStranded || partition === start.served || partition.startOffset > 0;
      void start.rebuild({ wanted: hasBegun ? { after: partition.view.offset } : {}, ...(isStranded && { fault }) });
    });
    partition.diverged
      .pipe(first())
      .subscribe((offset) => wrongAfter(offset, 'other hosts left out rejected writes only from a later offset on'));
    partition.cutBack.subscribe((offset) =>
      wrongAfter(offset, `the records after offset ${offset} were lost with their region`),
    );
    partition.origin?.diverged.subscribe((offset) =>
      wrongAfter(offset, `Kafka has lost the records after offset ${offset}`),
    );
  });
};
