import { Injectable, NotFoundException, UnauthorizedException } from '@nestjs/common';
import { TidelineClient, op } from 'tideline';
import { hashPassword, isPassword } from '../auth/passwords.js';
import { newId } from '../ids.js';
import { follows, users } from '../views.js';
import type { Login, NewUser, UserChanges } from './users.dto.js';

@Injectable()
export class UsersService {
  constructor(private readonly db: TidelineClient) {}

  async register(user: NewUser) {
    const [id, password] = [newId(), await hashPassword(user.password)];
    await this.db.topic(users).set(id, { ...user, password, bio: null, image: null });
    return id;
  }

  async login({ email, password }: Login) {
    const user = await this.db.topic(users).first({ email: op({ equals: email }) });
    if (!(await isPassword(password, user?.value.password)) || !user) throw new UnauthorizedException();
    return user.key;
  }

  async get(id: string) {
    return (await this.db.topic(users).get(id)) ?? Promise.reject(new NotFoundException());
  }

  async idOf(username: string) {
    return (await this.db.topic(users).first({ username: op({ equals: username }) }))?.key;
  }

  async update(id: string, changes: UserChanges) {
    const hashed = changes.password && { password: await hashPassword(changes.password) };
    await this.db.topic(users).update(id, (user) => user && { ...user, ...changes, ...hashed });
  }

  async follow(viewer: string, author: string, following: boolean) {
    const others = (authors: string[] | null) => authors?.filter((each) => each !== author) ?? [];
    await this.db.topic(follows).update(viewer, (authors) => others(authors).concat(following ? [author] : []));
  }

  async followedBy(viewer?: string) {
    return (viewer && (await this.db.topic(follows).get(viewer))) || [];
  }

  async profile(id: string, followed: string[]) {
    const { username, bio, image } = await this.get(id);
    return { username, bio, image, following: followed.includes(id) };
  }
}
