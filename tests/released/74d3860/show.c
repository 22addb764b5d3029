/* The only program of the stored image: prints the files that its arguments name, and then its environment.
 * It uses no library, so that the image is small. For x86-64. */

enum { READ = 0, WRITE = 1, OPEN = 2, EXIT = 60 };

static long call(long number, long first, long second, long third) {
    long result;
    __asm__ volatile("syscall" : "=a"(result) : "a"(number), "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
    return result;
}

static void print(const char *text) {
    for (; *text; text++) call(WRITE, 1, (long)text, 1);
}

/* The stack has the number of arguments, the arguments, a null pointer, and the environment. */
void show(char **stack) {
    char **word = stack + 2, content[256];
    for (; *word; word++) {
        long file = call(OPEN, (long)*word, 0, 0);
        print(*word);
        print(": ");
        if (file < 0) print("absent");
        else call(WRITE, 1, (long)content, call(READ, file, (long)content, sizeof content));
        print("\n");
    }
    while (*++word) {
        print(*word);
        print("\n");
    }
    call(EXIT, 0, 0, 0);
}

__asm__(".globl _start\n_start: mov %rsp, %rdi\ncall show");
