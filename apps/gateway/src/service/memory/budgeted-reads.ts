import { answerBytesOf } from '#maps';
import type { ViewQuery } from '#views';
import type { RequestMemory } from './request-memory.js';

type ReadName = 'get' | 'getOrRemoved' | 'getMany' | 'readCommands' | 'page' | 'archive';
type ImmediateName = 'getNow' | 'readCommandsNow';
export type BudgetedReads = Required<Pick<ViewQuery, ReadName | ImmediateName>>;

/** Returns the reads of views whose answers can be large, so that each waits for room in the budget. */
export const budgetedReads = (views: ViewQuery, memory: RequestMemory): BudgetedReads => {
  const admitted = <Answer extends object>(answer: Answer | null = null): Answer | null =>
    answer !== null && memory.admits(answerBytesOf(answer)) ? answer : null;
  const within = <Answer extends object>(read: () => Promise<Answer>): Promise<Answer> =>
    memory.answer<Answer>(read, answerBytesOf);
  return {
    getNow: (request) => admitted(views.getNow?.(request)),
    readCommandsNow: (request) => admitted(views.readCommandsNow?.(request)),
    get: (request) => within(() => views.get(request)),
    getOrRemoved: (request) => within(() => views.getOrRemoved(request)),
    getMany: (request) => within(() => views.getMany(request)),
    readCommands: (request) => within(() => views.readCommands(request)),
    page: (request) => within(() => views.page(request)),
    archive: (request) => within(() => views.archive(request)),
  };
};
