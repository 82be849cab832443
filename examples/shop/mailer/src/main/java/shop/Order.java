package shop;

record Order(String id, String customer, int cents, String note) {}
