import { Injectable, NotFoundException, type PipeTransform } from '@nestjs/common';
import { UsersService } from './users.service.js';

/** Turns a username into the user's id. */
@Injectable()
export class UserIdPipe implements PipeTransform {
  constructor(private readonly users: UsersService) {}

  async transform(username: string): Promise<string> {
    return (await this.users.idOf(username)) ?? Promise.reject(new NotFoundException());
  }
}
