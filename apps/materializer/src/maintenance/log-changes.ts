import type { Offset } from '#kernel';
import { first } from 'rxjs';
import type { PartitionStart } from '../partition/partition-start.js';

/** Rebuilds a view whose log does not go on as the view has applied it. */
export const followLogChanges = (start: PartitionStart): void => {
  start.opened.subscribe((partition) => {
    const wrongAfter = (goodThrough: Offset, reason: string): void => {
      if (!partition.isClosed) void start.rebuild({ fault: { partition, reason, goodThrough } });
    };
    // The log no longer has the view's next offset, so the view goes on from a later snapshot.
    partition.trimmed.subscribe(() => {
      if (start.isNewest(partition)) void start.rebuild({ wanted: { after: partition.view.offset } });
    });
    partition.diverged
      .pipe(first())
      .subscribe((offset) => wrongAfter(offset, 'other hosts left out rejected writes only from a later offset on'));
    partition.origin?.diverged.subscribe((offset) =>
      wrongAfter(offset, `Kafka has lost the records after offset ${offset}`),
    );
  });
};
