/* Tests hiredis with strings, expiry, a transaction and a pipeline. hiredis leaves reconnecting to the program. */
#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static redisContext *context;
static const char *path;

static void connect_again(void)
{
	if (context != NULL)
		redisFree(context);
	context = redisConnectUnix(path);
	if (context == NULL || context->err != 0) {
		fprintf(stderr, "cannot connect: %s\n", context == NULL ? "no memory" : context->errstr);
		exit(1);
	}
}

/* Frees the reply and returns its integer or string as a number. Returns -1 for nil, an error or a broken connection. */
static long long take(redisReply *reply)
{
	long long number = -1;
	if (reply != NULL && reply->type == REDIS_REPLY_INTEGER)
		number = reply->integer;
	else if (reply != NULL && reply->type == REDIS_REPLY_STRING)
		number = atoll(reply->str);
	else if (reply != NULL && reply->type == REDIS_REPLY_ERROR)
		fprintf(stderr, "%s\n", reply->str);
	if (reply != NULL)
		freeReplyObject(reply);
	return number;
}

static void expect(const char *expected, size_t size, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	redisReply *reply = redisvCommand(context, format, arguments);
	va_end(arguments);
	if (reply == NULL || reply->str == NULL || reply->len != size || memcmp(reply->str, expected, size) != 0) {
		fprintf(stderr, "%s: %s\n", format, reply == NULL ? context->errstr : reply->str == NULL ? "no text" : reply->str);
		exit(1);
	}
	freeReplyObject(reply);
}

static void usual_work(const char *name)
{
	const char binary[] = "\0\xff\r\n";
	expect("OK", 2, "SET %s/a %b EX 100", name, binary, sizeof binary);
	expect(binary, sizeof binary, "GET %s/a", name);
	expect("OK", 2, "MULTI");
	expect("QUEUED", 6, "INCR %s/n", name);
	expect("QUEUED", 6, "DEL %s/n", name);
	redisReply *reply = redisCommand(context, "EXEC");
	if (reply == NULL || reply->elements != 2 || reply->element[0]->integer != 1 || reply->element[1]->integer != 1) {
		fprintf(stderr, "EXEC: wrong reply\n");
		exit(1);
	}
	freeReplyObject(reply);
	for (int k = 1; k <= 1000; k++)
		redisAppendCommand(context, "INCR %s/pipeline", name);
	for (int k = 1; k <= 1000; k++) {
		void *next = NULL;
		if (redisGetReply(context, &next) != REDIS_OK || take(next) != k) {
			fprintf(stderr, "reply %d of the pipeline is wrong\n", k);
			exit(1);
		}
	}
}

int main(int n_arguments, char **arguments)
{
	if (n_arguments != 3)
		return 2;
	path = arguments[1];
	const char *name = arguments[2];
	signal(SIGPIPE, SIG_IGN); /* Writing to a closed connection must return an error instead of killing the process. */
	setvbuf(stdout, NULL, _IOLBF, 0);
	connect_again();
	usual_work(name);
	long long last = 0;
	for (;;) {
		long long stop = take(redisCommand(context, "EXISTS stop"));
		if (stop == 1)
			return 0;
		long long next = stop == 0 ? take(redisCommand(context, "INCR count/%s", name)) : -1;
		if (next == last + 1) {
			printf("%lld\n", ++last);
			continue;
		}
		if (context->err == 0) {
			fprintf(stderr, "%lld after %lld\n", next, last);
			return 1;
		}
		fprintf(stderr, "%s\n", context->errstr);
		connect_again();
		last = take(redisCommand(context, "GET count/%s", name));
		printf("again at %lld\n", last);
	}
}
