"""DNS servers, and the double of Cloudflare's API."""
