import { randomInt } from 'node:crypto';
import { ConflictException, ForbiddenException, Injectable, NotFoundException } from '@nestjs/common';
import { TidelineClient, type OutputOf } from 'tideline';
import { UsersService } from '../users/users.service.js';
import { comments } from '../views.js';

/** The API lists all comments of an article in one answer. */
export const COMMENTS_MAX = 1000;

@Injectable()
export class CommentsService {
  constructor(
    private readonly db: TidelineClient,
    private readonly users: UsersService,
  ) {}

  async list(article: string, viewer?: string) {
    const found = await this.db.topic(comments).find({ where: { article }, orderBy: 'createdAt', limit: COMMENTS_MAX });
    const followed = await this.users.followedBy(viewer);
    return Promise.all(found.entries.map(({ value }) => this.show(value, followed)));
  }

  async add(article: string, body: string, author: string) {
    const [id, now] = [randomInt(2 ** 48 - 1), new Date().toISOString()];
    const comment = { id, article, author, body, createdAt: now, updatedAt: now };
    await this.db.transaction(async (tx) => {
      const { total } = await tx.find(comments, { where: { article }, limit: 0 });
      if (total >= COMMENTS_MAX) throw new ConflictException(`an article has at most ${COMMENTS_MAX} comments`);
      tx.set(comments, `${article}/${id}`, comment);
    });
    return this.show(comment, await this.users.followedBy(author));
  }

  async delete(article: string, id: number, author: string) {
    await this.db.topic(comments).update(`${article}/${id}`, (comment) => {
      if (comment?.author !== author) throw comment ? new ForbiddenException() : new NotFoundException();
      return null;
    });
  }

  private async show({ article: _, ...comment }: OutputOf<typeof comments.value>, followed: string[]) {
    return { ...comment, author: await this.users.profile(comment.author, followed) };
  }
}
