#include "server/gateway/formats/plain_subscribe.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include <boost/container/small_vector.hpp>
#include <nlohmann/json.hpp>

namespace cairn::server {
namespace {

// A SAX handler for nlohmann::json, which names its functions. They return whether to go on.
class SubscribeReader {
 public:
    explicit SubscribeReader(v1::ClientMessage& message) : root_(message) {}

    bool start_object(std::size_t /*size*/) {
        if (open_ == nullptr) {
            open_ = &root_;
        } else if (open_ != &root_ || root_.request_case() != v1::ClientMessage::REQUEST_NOT_SET) {
            return false;
        } else if (field_->number() == v1::ClientMessage::kSubscribeFieldNumber) {
            open_ = root_.mutable_subscribe();
        } else if (field_->number() == v1::ClientMessage::kUnsubscribeFieldNumber) {
            open_ = root_.mutable_unsubscribe();
        } else {
            return false;
        }
        return true;
    }
    bool end_object() {
        open_ = &root_;
        return true;
    }
    bool key(std::string& name) {
        field_ = open_->GetDescriptor()->FindFieldByName(name);
        if (field_ == nullptr || field_->is_repeated() || std::ranges::count(seen_, field_) > 0) {
            return false;
        }
        seen_.push_back(field_);
        return true;
    }

    bool string(std::string& value) {
        if (is(Field::TYPE_STRING)) {
            open_->GetReflection()->SetString(open_, field_, std::move(value));
            return true;
        }
        const auto* const named =
            is(Field::TYPE_ENUM) ? field_->enum_type()->FindValueByName(value) : nullptr;
        if (named != nullptr) {
            open_->GetReflection()->SetEnum(open_, field_, named);
        }
        return named != nullptr;
    }
    bool boolean(bool value) {
        if (is(Field::TYPE_BOOL)) {
            open_->GetReflection()->SetBool(open_, field_, value);
        }
        return is(Field::TYPE_BOOL);
    }
    bool number_unsigned(std::uint64_t value) {
        if (is(Field::TYPE_UINT64)) {
            open_->GetReflection()->SetUInt64(open_, field_, value);
        }
        return is(Field::TYPE_UINT64);
    }

    static bool null() { return false; }
    static bool number_integer(std::int64_t /*value*/) { return false; }
    static bool number_float(double /*value*/, const std::string& /*spelling*/) { return false; }
    static bool binary(nlohmann::json::binary_t& /*value*/) { return false; }
    static bool start_array(std::size_t /*size*/) { return false; }
    static bool end_array() { return false; }
    static bool parse_error(std::size_t /*position*/, const std::string& /*token*/,
                            const nlohmann::json::exception& /*error*/) {
        return false;
    }

 private:
    using Field = google::protobuf::FieldDescriptor;

    bool is(Field::Type type) const { return field_ != nullptr && field_->type() == type; }

    v1::ClientMessage& root_;
    google::protobuf::Message* open_ = nullptr;  // of the innermost object
    const Field* field_ = nullptr;               // of the last key
    boost::container::small_vector<const Field*, 12> seen_;
};

}  // namespace

bool parse_plain_subscribe(std::string_view text, v1::ClientMessage& message) {
    // Commands shouldn't pay for a second parser. The parser ignores everything after a NUL.
    if (text.size() > plain_subscribe_bytes_max || !text.contains("subscribe\"") ||
        text.contains('\0')) {
        return false;
    }
    SubscribeReader reader(message);
    if (nlohmann::json::sax_parse(text.begin(), text.end(), &reader) &&
        message.request_case() != v1::ClientMessage::REQUEST_NOT_SET) {
        return true;
    }
    message.Clear();
    return false;
}

}  // namespace cairn::server
