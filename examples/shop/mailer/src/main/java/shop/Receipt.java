package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.Table;

@Entity
@Table(name = "receipts")
class Receipt {
    @Id
    @GeneratedValue(strategy = GenerationType.IDENTITY)
    Long seq;

    String orderId;
    String customer;
    int cents;

    Receipt() {} // for JPA

    Receipt(Order order) {
        orderId = order.id();
        customer = order.customer();
        cents = order.cents();
    }
}
