import type { GroupId, NodeId } from '#kernel';
import type { Checker } from '../observer.js';
import { must } from '../violation.js';

/** 9: an acknowledged offset is durable when the acknowledgement is sent. */
export class DurableAcknowledgementsChecker implements Checker {
  constructor(private readonly termOf: (group: GroupId, node: NodeId) => number) {}

  sent: Checker['sent'] = (record, message) => {
    if (message.type !== 'append-response' && message.type !== 'snapshot-response') return;
    if (message.type === 'append-response' && !message.success) return;
    // A response of an earlier term counts as delayed by the network: it was true when made, but the log may have been truncated since.
    if (message.term < this.termOf(record.id, message.from)) return;
    const shadow = record.shadow(message.from);
    must(
      shadow.durable >= message.offset,
      9,
      () =>
        `node ${message.from} acknowledges offset ${message.offset} of group ${record.id}, durable is ${shadow.durable}`,
    );
    if (message.offset > shadow.acked) shadow.acked = message.offset;
  };
}
