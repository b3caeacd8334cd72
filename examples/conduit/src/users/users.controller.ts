import { Body, Controller, Get, HttpCode, Post, Put } from '@nestjs/common';
import { Public, Viewer } from '../auth/auth.guard.js';
import { Tokens } from '../auth/tokens.js';
import { login, newUser, userChanges, type Login, type NewUser, type UserChanges } from './users.dto.js';
import { UsersService } from './users.service.js';

@Controller('api')
export class UsersController {
  constructor(
    private readonly users: UsersService,
    private readonly tokens: Tokens,
  ) {}

  @Public()
  @Post('users')
  async register(@Body('user', { schema: newUser }) user: NewUser) {
    return this.get(await this.users.register(user));
  }

  @Public()
  @Post('users/login')
  @HttpCode(200)
  async login(@Body('user', { schema: login }) user: Login) {
    return this.get(await this.users.login(user));
  }

  @Get('user')
  async get(@Viewer() id: string) {
    const { email, username, bio, image } = await this.users.get(id);
    return { user: { email, username, bio, image, token: await this.tokens.sign(id) } };
  }

  @Put('user')
  async update(@Viewer() id: string, @Body('user', { schema: userChanges }) changes: UserChanges) {
    await this.users.update(id, changes);
    return this.get(id);
  }
}
