#include "fsm/values/stored.h"

#include <algorithm>
#include <cstddef>
#include <new>
#include <utility>

#include "fsm/invariant.h"

namespace cairn::fsm {

constinit const Stored::Details Stored::no_details{};

std::unique_ptr<Stored> Stored::create(std::string_view name, StoredValue&& value) {
    FSM_INVARIANT(name.size() <= UINT16_MAX);
    constexpr std::size_t name_offset = offsetof(Stored, name_);
    void* const memory = ::operator new(std::max(sizeof(Stored), name_offset + name.size()));
    std::unique_ptr<Stored> stored(::new (memory) Stored());
    stored->name_bytes_ = static_cast<std::uint16_t>(name.size());
    name.copy(static_cast<char*>(memory) + name_offset, name.size());
    stored->put(std::move(value));
    return stored;
}

Stored::~Stored() {
    if (has_details_) {
        delete details_;
    } else {
        attribution_.~Attribution();
    }
}

std::unique_ptr<Stored> Stored::copy() const {
    return create(name(), {value(), notes(), past()});
}

bool Stored::is_worth_moving(const RelocationFilter& filter) const {
    return filter.accepts(this, offsetof(Stored, name_) + name_bytes_) ||
           (has_details_ && filter.accepts(details_, sizeof(Details))) ||
           bytes_.is_worth_moving(filter) || lease().is_worth_moving(filter) ||
           past().is_worth_moving(filter);
}

StoredValue Stored::take() {
    StoredValue value{{std::move(bytes_), index_, deadline_ns()}};
    value.marks = marks_;
    value.notes = {.time_ns = time_ns_,
                   .attribution = std::move(has_details_ ? details_->attribution : attribution_)};
    if (has_details_) {
        value.lease = std::move(details_->lease);
        value.past = std::move(details_->past);
        value.first_index = details_->first_index;
        value.overwrites = details_->overwrites;
    }
    return value;
}

void Stored::put(StoredValue&& value) {
    bytes_ = std::move(value.bytes);
    index_ = value.index;
    marks_ = value.marks;
    time_ns_ = value.notes.time_ns;
    if (!has_details_ && value.deadline_ns == 0 && !value.lease && !value.past.exists() &&
        value.overwrites == 0 && !value.notes.attribution.has_details()) {
        attribution_ = std::move(value.notes.attribution);
        return;
    }
    if (!has_details_) {
        auto* const details = new Details;
        attribution_.~Attribution();
        details_ = details;
        has_details_ = true;
    }
    *details_ = {value.deadline_ns,     std::move(value.lease), std::move(value.notes.attribution),
                 std::move(value.past), value.first_index,      value.overwrites};
}

void Stored::prefetch(int step) const {
    if (step == 0) {
        __builtin_prefetch(this);
        __builtin_prefetch(&name_);
    } else {
        bytes_.prefetch();
        __builtin_prefetch(&details());
    }
}

}  // namespace cairn::fsm
