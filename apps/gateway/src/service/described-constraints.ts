import type { TopicConstraints } from '#api';
import type { Constraints } from '#views';
import type { User } from '../access/user.js';

/** Describes a topic's constraints to one user. The description names no topic that the user may not know. */
export const describedConstraints = (constraints: Constraints | undefined, user: User): TopicConstraints | undefined =>
  constraints && {
    unique: constraints.unique,
    belongsTo: constraints.parents.map(({ field, parent, onDelete }) => ({
      field,
      topic: user.mayKnow(parent) ? parent : null,
      onDelete,
    })),
    referencedBy: constraints.children
      .filter(({ child }) => user.mayKnow(child))
      .map(({ child, field, onDelete }) => ({ topic: child, field, onDelete })),
  };
