// Values as JSON, appended to a string that is reused.
//
// Pure functions for any thread. A member whose bytes aren't UTF-8 gets the ending _base64.
// utc_offset_ns converts deadlines, which are in log time, to UTC.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/state_machine.h"

namespace cairn::server {

// ,"expire":"2026-01-02T03:04:05.678Z" if the value has a deadline.
void append_expire_member(const fsm::Value& value, std::int64_t utc_offset_ns, std::string& out);

// ,"lease":"name" unless it is null.
void append_lease_member(const fsm::Bytes& lease, std::string& out);

// ,"lock":true if it is one.
void append_lock_member(bool is_lock, std::string& out);
// ,"type":"string" unless it is unknown. Objects whose "type" is that of a change pass
// "value_type".
void append_type_member(fsm::ValueType type, std::string& out, std::string_view key = "type");
// ,"moved_from"?,"moved_to"?
void append_move_members(fsm::Move move, std::string& out);

// ,"time"?,"by"?,"comment"? Below, "by" stands for the last two.
void append_notes(const fsm::ValueNotes& notes, std::string& out);

// {"name","value","index","expire"?,"lease"?,"lock"?,"type"?}. Unless `details` is null, also
// "time"?, "by"?, "create_index", "version", and "tied" unless that is 0.
void append_value_json(std::string_view name, const fsm::Value& value, std::int64_t utc_offset_ns,
                       std::string& out, const fsm::ValueNotes* details = nullptr,
                       std::size_t tied_count = 0);

// {"name","index"} and, unless `prev_value` is null, "prev_value":{"value","index"}
void append_written_json(std::string_view name, fsm::Index index, const fsm::Value* prev_value,
                         std::string& out);

// {"name","value","index","lease"?,"deleted_index"}
void append_deleted_json(std::string_view name, const fsm::Value& value, fsm::Index deleted_index,
                         std::string& out);

// {"value","index","lease"?}
void append_bare_value_json(const fsm::Value& value, std::string& out);

// {"value","index","lease"?,"lock"?,"type"?,"time"?,"by"?} and a move, or for a deletion
// "deleted":true instead of the value, and "expired":true if its ttl ended it.
void append_version_json(const fsm::PastValue& version, std::string& out);

// {"index","time","by"?,"type","name","value"?,"expire"?,"lease"?,"expired"?,"prev_value"?}. It
// also has marks and a move. The index is that of the change, and a deletion has "prev_value", too.
void append_change_json(const fsm::Event& change, std::int64_t utc_offset_ns, std::string& out);

struct ListPage {
    std::span<const fsm::ListItem> items;
    std::string next;  // the next page starts after this name; empty: there is none
    std::optional<fsm::Index> at_index = {};  // none: later pages can't have the same state
    bool has_folders = false;
    bool has_details = false;
    std::span<const std::size_t> tied_counts = {};  // one for each item, or none
    bool always_has_index = false;                  // also without another page
    std::uint64_t founding_id = 0;                  // sent as "cluster" unless it is 0
    std::optional<fsm::Index> other_index = {};     // see Served
};

// {"values":[…]}, "folders":[…] if it has them, "folders_base64":[…] if some aren't UTF-8, and if
// there is another page, "next":"name" and "index":at_index. The page ends early when it exceeds
// `bytes_max`.
void append_list_json(const ListPage& page, bool keys_only, std::int64_t utc_offset_ns,
                      std::size_t bytes_max, std::string& out);

}  // namespace cairn::server
