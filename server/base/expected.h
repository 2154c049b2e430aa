// The result of the commands and offline tools: a value, or why there is none. Plain values.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <utility>

#include <boost/system/result.hpp>

namespace cairn::server {

// Not convertible from std::string, so that Expected<std::string> isn't ambiguous.
struct Error {
    enum class Kind : std::uint8_t {
        invalid,      // the input or the request is wrong
        unavailable,  // a disk, a node or a remote has failed, and may work later
        damaged,      // stored data is corrupt or missing
        refused,      // an operator has to remove the cause
    };

    Error() = default;
    Error(Kind its_kind, std::string its_text) : kind(its_kind), text(std::move(its_text)) {}

    static Error invalid(std::string text) { return {Kind::invalid, std::move(text)}; }
    static Error unavailable(std::string text) { return {Kind::unavailable, std::move(text)}; }
    static Error damaged(std::string text) { return {Kind::damaged, std::move(text)}; }
    static Error refused(std::string text) { return {Kind::refused, std::move(text)}; }
    // The failure of a file operation.
    static Error at(const std::string& path, const boost::system::error_code& code) {
        return unavailable(path + ": " + code.message());
    }

    Kind kind = Kind::invalid;
    std::string text;  // one line
};

// Boost calls this if a program takes the value of a result that has none, which is a bug.
[[noreturn]] inline void throw_exception_from_error(const Error& error,
                                                    const boost::source_location& /*where*/) {
    throw std::logic_error(error.text);
}

// RAFT_RETURN_IF_FAILED passes its error on.
template <class T = void>
class [[nodiscard]] Expected : public boost::system::result<T, Error> {
 public:
    using boost::system::result<T, Error>::result;
};

// Adds the path to the result of a file operation.
inline Expected<> with_path(const std::string& path, const boost::system::result<void>& result) {
    return result ? Expected<>() : Error::at(path, result.error());
}

}  // namespace cairn::server
