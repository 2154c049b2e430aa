// The settings and statistics of jemalloc, which the program uses instead of glibc's allocator.
//
// For any thread. With another allocator, such as a sanitizer's, these functions change nothing.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn::server {

bool has_jemalloc();

// Returns whether ulimit -v or -d is so low that the allocator must save address space.
bool is_address_space_scarce();

// Turns off transparent huge pages for the process.
void refuse_huge_pages();

// Sets whether freed pages stay for a second, to be reused, or return to the system at once. With
// false, it returns those that are there, which can take a while. Returns whether that worked.
bool keep_freed_pages(bool keeps);

// Makes the calling thread allocate from the main thread's pages, so that each can fill the holes
// that the other leaves.
void share_main_arena();

// Returns all unused pages to the system now.
void purge_heap();

// The unused part of the pages that are in use. 0 if the allocator has no statistics.
std::uint64_t heap_holes_bytes();

// The size of the largest allocations that share their pages with others: 14 KiB if jemalloc was
// built for pages of 4 KiB, and 224 KiB with 64 KiB, as in Debian for arm64. 0 without jemalloc.
std::size_t slab_item_bytes_max();

// Returns whether the pages that a live allocation shares with others have unused slots. If they
// have none, moving it frees nothing. Returns true if the allocator can't tell.
bool is_beside_hole(const void* allocation);

// Returns whether a live allocation is too large to share its pages.
bool has_own_pages(const void* allocation);

// Turns the calling thread's cache of freed objects on or off. Returns whether it was on.
bool use_thread_cache(bool is_used);

}  // namespace cairn::server
