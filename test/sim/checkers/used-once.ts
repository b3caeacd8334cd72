import { Members } from '#cluster';
import { META_GROUP, type NodeId } from '#kernel';
import { batchIsControl, decodeRecords } from '#wire';

import type { GroupRecord } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';
import { must } from '../violation.js';

/** 30: the id of a node belongs to one data directory, for good. */
export class UsedOnceChecker {
  private readonly directories = new Map<NodeId, string>();

  committed = ({ id }: GroupRecord, { bytes }: ShadowEntry): void => {
    if (id !== META_GROUP || bytes === null || batchIsControl(bytes)) return;
    const members = new Members();
    for (const { key, value } of decodeRecords(bytes)) if (key !== null) members.applyRecord(String(key), value);
    for (const { id: node, directory } of members.nodes.values()) {
      // The node has never reported.
      if (directory === '') continue;
      const first = this.directories.get(node) ?? directory;
      this.directories.set(node, first);
      must(first === directory, 30, `node ${node} is recorded with directory ${directory}, and was with ${first}`);
    }
  };
}
