#include "server/program/allocator.h"

#include <algorithm>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <string>

#include <pthread.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "server/base/machine.h"

// Options for jemalloc: a background thread returns unused memory to the system within a second.
// That includes large buffers, which would otherwise be returned at once and not be reused.
// Requests begin and end in batches, and a thread's cache keeps the coroutine frames of one.
#define CAIRN_MALLOC_OPTIONS                                                                    \
    "background_thread:true,max_background_threads:1,dirty_decay_ms:1000,oversize_threshold:0," \
    "tcache_nslots_small_min:80"
extern "C" {
const char* malloc_conf = CAIRN_MALLOC_OPTIONS;
}

// Null without jemalloc. A weak reference takes nothing from an archive, so meson.build names it to
// the linker.
extern "C" [[gnu::weak]] int mallctl(const char* name, void* old_value, std::size_t* old_bytes,
                                     void* new_value, std::size_t new_bytes);

namespace cairn::server {
namespace {

// ulimit -v and -d also count what is only reserved: stacks, and the address space that each of
// jemalloc's arenas keeps for itself.
void fit_address_space(int /*argc*/, char** /*argv*/, char** /*environment*/) {
    constexpr rlim_t ample_bytes = rlim_t{8} << 30U;
    constexpr std::size_t stack_bytes = std::size_t{1} << 20U;
    const auto is_scarce = [](int resource) {
        rlimit limit{};
        return ::getrlimit(resource, &limit) == 0 && limit.rlim_cur < ample_bytes;
    };
    if (!is_scarce(RLIMIT_AS) && !is_scarce(RLIMIT_DATA)) {
        return;
    }
    malloc_conf = CAIRN_MALLOC_OPTIONS ",narenas:1,retain:false";
    pthread_attr_t attributes;
    if (::pthread_attr_init(&attributes) == 0) {
        // If this fails, threads get larger stacks than they need.
        ::pthread_attr_setstacksize(&attributes, stack_bytes);
        ::pthread_setattr_default_np(&attributes);
        ::pthread_attr_destroy(&attributes);
    }
}

// jemalloc reads its options when a library first allocates, which is before main().
[[gnu::used, gnu::section(".preinit_array")]] constexpr auto before_libraries = &fit_address_space;

// Starts jemalloc before the constructors of globals. Otherwise the first allocation can be one of
// atexit(), which jemalloc calls again for MALLOC_CONF=stats_print:true, and deadlocks.
[[gnu::constructor(101)]] void start_allocator() {
    void* volatile first = std::malloc(1);
    std::free(first);
}

}  // namespace

bool has_jemalloc() {
    return mallctl != nullptr;
}

void fit_allocator_to_machine() {
    // One byte in use would keep a huge page in memory: 2 MiB, or 512 MiB on some arm64 kernels.
    // Only emulators and sandboxes refuse this call, and a node runs there all the same.
    ::prctl(PR_SET_THP_DISABLE, 1UL, 0UL, 0UL, 0UL);

    // What one thread frees, others can't use until it is returned. A small machine can't wait a
    // second for that. And the unused end of a large allocation costs nothing only on fresh pages.
    constexpr std::uint64_t ample_bytes = std::uint64_t{4} << 30U;
    if (!has_jemalloc() || usable_memory_bytes() >= ample_bytes) {
        return;
    }
    // For later arenas, and for that of this thread, the only one so far.
    for (const char* name : {"arenas.dirty_decay_ms", "arena.0.dirty_decay_ms"}) {
        ssize_t decay_ms = 0;
        if (mallctl(name, nullptr, nullptr, &decay_ms, sizeof decay_ms) != 0) {
            std::fprintf(stderr, "can't set %s of jemalloc; this node may need more memory\n",
                         name);
        }
    }
}

// If one of these two fails, the memory only stays in use for longer.
void share_main_arena() {
    unsigned arena = 0;
    if (has_jemalloc()) {
        mallctl("thread.arena", nullptr, nullptr, &arena, sizeof arena);
    }
}

void purge_heap() {
    if (has_jemalloc()) {
        mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);  // 4096: MALLCTL_ARENAS_ALL
    }
}

std::uint64_t heap_holes_bytes() {
    std::uint64_t epoch = 0;  // writing it updates the statistics
    std::size_t active = 0;
    std::size_t allocated = 0;
    std::size_t size = sizeof active;
    const bool is_known = has_jemalloc() &&
                          mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch) == 0 &&
                          mallctl("stats.active", &active, &size, nullptr, 0) == 0 &&
                          mallctl("stats.allocated", &allocated, &size, nullptr, 0) == 0;
    return is_known ? active - std::min(active, allocated) : 0;
}

std::size_t slab_item_bytes_max() {
    unsigned bins = 0;
    std::size_t size = sizeof bins;
    if (!has_jemalloc() || mallctl("arenas.nbins", &bins, &size, nullptr, 0) != 0) {
        return 0;
    }
    const std::string largest = "arenas.bin." + std::to_string(bins - 1) + ".size";
    std::size_t bytes = 0;
    size = sizeof bytes;
    return mallctl(largest.c_str(), &bytes, &size, nullptr, 0) == 0 ? bytes : 0;
}

bool use_thread_cache(bool is_used) {
    bool was_used = true;
    std::size_t size = sizeof was_used;
    if (has_jemalloc()) {
        mallctl("thread.tcache.enabled", &was_used, &size, &is_used, sizeof is_used);
    }
    return was_used;
}

}  // namespace cairn::server
