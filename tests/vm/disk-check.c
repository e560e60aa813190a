// Process 1 of a guest that checks its disk while it migrates. It loads the modules /0.ko, /1.ko and so on, and runs until it
// is killed. It prints "pass N" when all threads have written their blocks N times, and "FAIL" with the first fault.
//
// Each block is read back into a page that only the disk writes, and that page is checked one pass later. So a page that is
// missing from the dirty log is noticed, as well as a write that is missing from the disk.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/fs.h>
#include <pthread.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { THREADS = 8, BLOCKS = 16, BYTES = 4096, WORDS = BYTES / 8, OBJECTS = 256, OBJECT_BYTES = 4 << 20 };

typedef struct {
    _Alignas(BYTES) uint64_t words[WORDS];
} Block;

static Block read_back[THREADS * BLOCKS];
static pthread_barrier_t barrier;
static int disk;

static void require(int condition, const char *what) {
    if (!condition) {
        printf("FAIL: %s\n", what);
        exit(1);
    }
}

// Each pass has its own object, so that every server has to update the object map.
static off_t offset(uint64_t pass, uint64_t block) { return pass % OBJECTS * OBJECT_BYTES + block * BYTES; }

static void check(const Block *data, uint64_t pass, uint64_t block, const char *what) {
    for (int word = 0; word < WORDS; word++) require(data->words[word] == (pass << 32 | block), what);
}

static void *work(void *argument) {
    uint64_t thread = (uintptr_t)argument;
    Block data;
    // Each of the two CPUs has a queue.
    cpu_set_t cpus = {0};
    CPU_SET(thread % 2, &cpus);
    require(sched_setaffinity(0, sizeof cpus, &cpus) == 0, "a CPU is missing");
    for (uint64_t pass = 1;; pass++) {
        for (uint64_t block = thread * BLOCKS; block < (thread + 1) * BLOCKS; block++) {
            if (pass > 1) {
                check(&read_back[block], pass - 1, block, "memory has lost the data of a read");
                require(pread(disk, &data, BYTES, offset(pass - 1, block)) == BYTES, "a read has failed");
                check(&data, pass - 1, block, "the disk has lost a write");
            }
            for (int word = 0; word < WORDS; word++) data.words[word] = pass << 32 | block;
            require(pwrite(disk, &data, BYTES, offset(pass, block)) == BYTES, "a write has failed");
            require(pread(disk, &read_back[block], BYTES, offset(pass, block)) == BYTES, "a read has failed");
        }
        if (pthread_barrier_wait(&barrier)) printf("pass %lu\n", pass);
    }
    return NULL;
}

int main(void) {
    require(mount("dev", "/dev", "devtmpfs", 0, NULL) == 0, "/dev cannot be mounted");
    for (int number = 0;; number++) {
        char path[32];
        snprintf(path, sizeof path, "/%d.ko", number);
        int module = open(path, O_RDONLY);
        if (module < 0) break;
        require(syscall(SYS_finit_module, module, "", 0) == 0, path);
    }
    while ((disk = open("/dev/vda", O_RDWR | O_DIRECT)) < 0) usleep(10000);
    unsigned physical;
    require(ioctl(disk, BLKPBSZGET, &physical) == 0 && physical == BYTES, "physical blocks do not have 4 KiB");
    pthread_barrier_init(&barrier, NULL, THREADS);
    for (uintptr_t thread = 1; thread < THREADS; thread++) {
        pthread_t id;
        require(pthread_create(&id, NULL, work, (void *)thread) == 0, "a thread cannot be started");
    }
    work(0);
}
