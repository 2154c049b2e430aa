#include "fsm/legacy_encoding.h"

#include <algorithm>

#include "fsm/stores/catalog.h"

namespace cairn::fsm::legacy {
namespace {

constexpr Index fence_of_suspended = 1;
constexpr Index fence_of_move = suspension_fence_max;
constexpr std::string_view store_name_mark = "store=";

}  // namespace

Index fence_of(const Suspension& suspension) {
    return suspension.is_for_move() ? fence_of_move : fence_of_suspended;
}

std::optional<Suspension> suspension_of(Index fence) {
    if (fence != fence_of_suspended && fence != fence_of_move) {
        return std::nullopt;
    }
    return Suspension{
        true, {fence == fence_of_move ? StoreMove::Stage::unknown : StoreMove::Stage::none}};
}

bool has_ancestor(const std::vector<std::uint64_t>& former_names, std::uint64_t founding_id) {
    return std::ranges::binary_search(former_names, founding_id);
}

void add_ancestor(std::vector<std::uint64_t>& former_names, std::size_t count_max,
                  std::uint64_t founding_id) {
    if (former_names.size() == count_max) {
        former_names.pop_back();
    }
    former_names.insert(std::ranges::lower_bound(former_names, founding_id), founding_id);
}

std::string store_name_in(std::string_view address) {
    const std::string_view name =
        address.starts_with(store_name_mark) ? address.substr(store_name_mark.size()) : "";
    return is_store_name(name) ? std::string(name) : "";
}

}  // namespace cairn::fsm::legacy
